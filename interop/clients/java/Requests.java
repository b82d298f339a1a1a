import jakarta.jms.*;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Request-reply as JMS programs write it: Requests HOST:PORT server|client|bodies|structs QUEUE COUNT */
public final class Requests {
    private static final long PATIENCE_MS = 120_000;

    public static void main(String[] arguments) throws JMSException {
        var factory = new JmsConnectionFactory("guest", "guest", "amqp://" + arguments[0]);
        try (QueueConnection connection = factory.createQueueConnection()) {
            connection.start();
            QueueSession session = connection.createQueueSession(false, Session.AUTO_ACKNOWLEDGE);
            Queue queue = session.createQueue(arguments[2]);
            int count = Integer.parseInt(arguments[3]);
            if (arguments[1].equals("server"))
                serve(session, queue, count);
            else if (arguments[1].equals("bodies"))
                describeBodies(session, queue, count);
            else if (arguments[1].equals("structs"))
                checkOrders(session, queue, count);
            else
                ask(session, queue, count);
        }
    }

    /** The text of a request says which of its ids the reply carries. */
    private static void serve(Session session, Queue queue, int count) throws JMSException {
        MessageConsumer requests = session.createConsumer(queue);
        MessageProducer replies = session.createProducer(null);
        replies.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        for (int i = 0; i < count; i++) {
            Message request = requests.receive(PATIENCE_MS);
            String text = request.getBody(String.class);
            Message reply = session.createTextMessage("re: " + text);
            if (text.equals("message-id"))
                reply.setJMSCorrelationID(request.getJMSMessageID());
            else if (text.equals("correlation-id"))
                reply.setJMSCorrelationID(request.getJMSCorrelationID());
            replies.send(request.getJMSReplyTo(), reply);
        }
    }

    /** Replies to each message with a StreamMessage: its class, its body, and its property "n" as a long. */
    private static void describeBodies(Session session, Queue queue, int count) throws JMSException {
        MessageConsumer requests = session.createConsumer(queue);
        for (int i = 0; i < count; i++) {
            Message request = requests.receive(PATIENCE_MS);
            StreamMessage reply = session.createStreamMessage();
            if (request instanceof MapMessage map)
                reply.writeString("MapMessage " + map.getInt("cups"));
            else if (request instanceof StreamMessage stream)
                reply.writeString("StreamMessage " + stream.readString() + " " + stream.readInt());
            else
                reply.writeString("ObjectMessage " + ((ObjectMessage) request).getObject());
            try {
                reply.writeString("n=" + request.getLongProperty("n"));
            } catch (MessageFormatException e) {
                reply.writeString("n is unreadable");
            }
            session.createProducer(session.createQueue(queue.getQueueName() + ".seen")).send(reply);
        }
    }

    /** Checks the order of ../../client/requests.cpp, and returns it in the same form with the next id. */
    private static void checkOrders(Session session, Queue queue, int count) throws JMSException {
        MessageConsumer orders = session.createConsumer(queue);
        MessageProducer seen = session.createProducer(session.createQueue(queue.getQueueName() + ".seen"));
        String json = """
            {"id":%d,"customer":"Zo\u00eb \\"Z\\"","express":true,"total":12.5,"weight":0.1,"table":4294967295,\
            "cup":"large","note":null,"placed":"2026-01-31T12:00:00.123Z","token":"AP8=",\
            "lines":[{"item":"tea","count":2}]}""";
        long id = 1L << 40;
        for (int i = 0; i < count; i++) {
            Message order = orders.receive(PATIENCE_MS);
            if (order instanceof TextMessage text) {
                expect(json.formatted(id), text.getText());
                seen.send(session.createTextMessage(json.formatted(id + 1)));
            } else {
                expect(id, ((MapMessage) order).getLong("id"));
                seen.send(nextOrder(session, (MapMessage) order));
            }
        }
    }

    /** A MapMessage can be given no list, so the result has no lines. */
    private static MapMessage nextOrder(Session session, MapMessage order) throws JMSException {
        expect(List.of(Map.of("item", "tea", "count", 2)), order.getObject("lines"));
        MapMessage next = session.createMapMessage();
        next.setLong("id", order.getLong("id") + 1);
        next.setString("customer", order.getString("customer"));
        next.setBoolean("express", order.getBoolean("express"));
        next.setDouble("total", order.getDouble("total"));
        next.setFloat("weight", order.getFloat("weight"));
        next.setLong("table", order.getLong("table"));
        next.setString("cup", order.getString("cup"));
        next.setString("note", order.getString("note"));
        next.setLong("placed", ((Date) order.getObject("placed")).getTime());
        next.setBytes("token", order.getBytes("token"));
        next.setChar("unknown", 'x');
        return next;
    }

    private static void expect(Object expected, Object found) {
        if (!Objects.equals(expected, found))
            throw new AssertionError("expected " + expected + ", found " + found);
    }

    /** The first reply goes to a named queue, which has no consumer yet. */
    private static void ask(Session session, Queue queue, int count) throws JMSException {
        MessageProducer requests = session.createProducer(queue);
        requests.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        Message[] sent = new Message[count];
        for (int i = 0; i < count; i++) {
            sent[i] = session.createTextMessage("request " + i);
            sent[i].setJMSReplyTo(i == 0 ? session.createQueue(queue.getQueueName() + ".replies")
                                         : session.createTemporaryQueue());
            if (i % 2 == 1)
                sent[i].setJMSCorrelationID("own-" + i);
            requests.send(sent[i]);
        }
        for (int i = count - 1; i >= 0; i--) {
            Message reply = session.createConsumer(sent[i].getJMSReplyTo()).receive(PATIENCE_MS);
            String id = i % 2 == 1 ? "own-" + i : sent[i].getJMSMessageID();
            if (reply == null || !id.equals(reply.getJMSCorrelationID())
                || !reply.getBody(String.class).equals("re: request " + i))
                throw new AssertionError("wrong reply to request " + i + ": " + reply);
        }
    }
}
