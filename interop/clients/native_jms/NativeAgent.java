import jakarta.jms.BytesMessage;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import java.nio.charset.StandardCharsets;
import java.util.Scanner;

/**
 * A JMS client that does not speak AMQP: NativeAgent openwire|core PORT.
 *
 * It answers each line of standard input with one line:
 * "send QUEUE KIND", "publish TOPIC KIND", "receive QUEUE", "serve QUEUE message-id|correlation-id" or "request QUEUE".
 */
public class NativeAgent {
    static final long PATIENCE_MS = 60_000;
    final Session session;

    NativeAgent(Session session) {
        this.session = session;
    }

    public static void main(String[] arguments) throws JMSException {
        var url = "tcp://127.0.0.1:" + arguments[1];
        ConnectionFactory factory = arguments[0].equals("core")
            ? new org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory(url + "?compressLargeMessage=true")
            : new org.apache.activemq.ActiveMQConnectionFactory(url);
        try (var connection = factory.createConnection("guest", "guest")) {
            connection.start();
            for (var lines = new Scanner(System.in); lines.hasNextLine();) {
                String answer;
                try (var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE)) {
                    answer = new NativeAgent(session).run(lines.nextLine().split(" "));
                } catch (JMSException | RuntimeException e) {
                    answer = e.toString().replace('\n', ' ');
                }
                System.out.println(answer);
            }
        }
    }

    String run(String[] words) throws JMSException {
        var queue = session.createQueue(words[1]);
        switch (words[0]) {
            case "send":
            case "publish":
                var message = create(words[2]);
                message.setIntProperty("n", 5);
                session.createProducer(words[0].equals("send") ? queue : session.createTopic(words[1])).send(message);
                return "sent";
            case "receive":
                var received = session.createConsumer(queue).receive(PATIENCE_MS);
                return describe(received) + " n=" + received.getObjectProperty("n");
            case "serve":
                var asked = session.createConsumer(queue).receive(PATIENCE_MS);
                var reply = session.createTextMessage("re: " + describe(asked));
                reply.setJMSCorrelationID(words[2].equals("message-id") ? asked.getJMSMessageID() : asked.getJMSCorrelationID());
                session.createProducer(asked.getJMSReplyTo()).send(reply);
                return "served";
            case "request":
                var request = create("text");
                request.setJMSReplyTo(session.createTemporaryQueue());
                request.setJMSCorrelationID("order-1");
                var replies = session.createConsumer(request.getJMSReplyTo());
                session.createProducer(queue).send(request);
                var answer = replies.receive(PATIENCE_MS);
                return describe(answer) + " for " + answer.getJMSCorrelationID();
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    Message create(String kind) throws JMSException {
        switch (kind) {
            case "text":
                return session.createTextMessage("tea");
            case "large":
                return session.createTextMessage("tea".repeat(100_000));
            case "bytes":
                var bytes = session.createBytesMessage();
                bytes.writeBytes("tea".getBytes(StandardCharsets.UTF_8));
                return bytes;
            case "map":
                var map = session.createMapMessage();
                map.setString("item", "tea");
                return map;
            case "stream":
                var stream = session.createStreamMessage();
                stream.writeString("tea");
                return stream;
            default:
                throw new IllegalArgumentException(kind);
        }
    }

    static String describe(Message message) throws JMSException {
        if (message instanceof TextMessage text)
            return "text " + text.getText();
        if (message instanceof MapMessage map)
            return "map " + map.getString("item");
        if (message instanceof StreamMessage stream)
            return "stream " + stream.readString();
        var bytes = (BytesMessage) message;
        var content = new byte[(int) bytes.getBodyLength()];
        bytes.readBytes(content);
        return "bytes " + new String(content, StandardCharsets.ISO_8859_1).replaceAll("[^ -~]", ".");
    }
}
