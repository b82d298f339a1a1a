import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.net.URI;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnectionFactory;

/** A client on Qpid JMS: Transfer URL MODE ADDRESS COUNT SIZE (see ../README.md). */
public class Transfer implements CompletionListener {
    private final AtomicInteger accepted = new AtomicInteger();
    private int sent;
    private int received;

    @Override
    public void onCompletion(Message message) {
        accepted.incrementAndGet();
    }

    @Override
    public void onException(Message message, Exception e) {
        System.err.println("qpid-jms: " + e);
    }

    private void run(URI url, String mode, String address, int count, int size) throws Exception {
        String[] login = url.getUserInfo().split(":", 2);
        String server = "amqp://" + url.getHost() + ":" + url.getPort()
            + "?jms.prefetchPolicy.all=10&jms.receiveNoWaitLocalOnly=true";
        // Closing waits for the outcomes of the sends.
        try (Connection connection = new JmsConnectionFactory(server).createConnection(login[0], login[1])) {
            connection.start();
            Session session = connection.createSession();
            Queue queue = session.createQueue(address);
            MessageProducer producer = mode.equals("recv") ? null : session.createProducer(queue);
            MessageConsumer consumer = mode.equals("send") ? null : session.createConsumer(queue);
            for (; producer != null && sent < count; ++sent) {
                BytesMessage message = session.createBytesMessage();
                message.writeBytes(new byte[size]);
                producer.send(message, DeliveryMode.NON_PERSISTENT, Message.DEFAULT_PRIORITY, 0, this);
                while (consumer != null && received < count && consumer.receiveNoWait() != null) {
                    ++received;
                }
            }
            for (; consumer != null && received < count; ++received) {
                if (consumer.receive() == null) {
                    throw new IllegalStateException("the consumer was closed");
                }
            }
        }
    }

    public static void main(String[] arguments) {
        Transfer t = new Transfer();
        boolean failed = false;
        try {
            t.run(URI.create(arguments[0]), arguments[1], arguments[2], Integer.parseInt(arguments[3]),
                Integer.parseInt(arguments[4]));
        } catch (Exception e) {
            System.err.println("qpid-jms: " + e);
            failed = true;
        }
        System.out.printf("sent=%d accepted=%d received=%d%n", t.sent, t.accepted.get(), t.received);
        System.exit(failed || t.accepted.get() != t.sent ? 1 : 0);
    }
}
