// JMS scenarios. Each returns what it observed; interop/node/jms.py compares the observations.
import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Enumeration;
import java.util.List;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnectionFactory;

public final class Scenarios {
    interface Step { void run() throws Exception; }
    interface Scenario { Object run(Client c) throws Exception; }

    /** A connection with an auto-acknowledge session, and names that no other scenario uses. */
    static final class Client implements AutoCloseable {
        final String name = "node-jms-" + UUID.randomUUID();
        final List<Connection> opened = new ArrayList<>();
        final String url;
        final Connection connection;
        final Session session;
        final Queue queue;
        final Topic topic;

        Client(String url) throws JMSException {
            this.url = url;
            connection = connect(name, "");
            session = connection.createSession();
            queue = session.createQueue(name + "-q");
            topic = session.createTopic(name + "-t");
        }

        Connection connect(String clientId, String options) throws JMSException {
            Connection made = new JmsConnectionFactory(
                    url + "?jms.forceSyncSend=true&jms.requestTimeout=60000" + options)
                .createConnection("guest", "guest");
            opened.add(made);
            if (clientId != null) made.setClientID(clientId);
            made.start();
            return made;
        }

        Session other(String options) throws JMSException { return connect(null, options).createSession(); }
        Session transacted() throws JMSException { return connection.createSession(Session.SESSION_TRANSACTED); }
        MessageConsumer consumer() throws JMSException { return session.createConsumer(queue); }
        void send(Destination to, String... bodies) throws JMSException { post(session, to, bodies); }

        Message roundTrip(Message message) throws JMSException {
            session.createProducer(queue).send(message);
            return consumer().receive(PATIENCE);
        }

        @Override public void close() throws JMSException {
            for (Connection each : opened) each.close();
        }
    }

    static final long PATIENCE = 15_000;
    static final String PULL = "&jms.prefetchPolicy.all=0";
    static String url;

    static void post(Session session, Destination to, String... bodies) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        for (String body : bodies) {
            Message message = session.createTextMessage(body);
            message.setStringProperty("colour", body);
            message.setJMSCorrelationID(body);
            message.setJMSType(body);
            producer.send(message);
        }
    }

    /** The body, followed by the delivery count if the message is redelivered. */
    static String show(Message m) throws JMSException {
        if (m == null) return "none";
        return m.getBody(String.class) + (m.getJMSRedelivered() ? "#" + m.getIntProperty("JMSXDeliveryCount") : "");
    }

    static String next(MessageConsumer from) throws JMSException { return show(from.receive(PATIENCE)); }

    /** Waits for `count` messages, then drains the link to find any surplus. */
    static String take(MessageConsumer from, int count) throws JMSException {
        List<String> bodies = new ArrayList<>();
        while (bodies.size() < count && !bodies.contains("none")) bodies.add(next(from));
        for (Message m; (m = from.receive(20)) != null; ) bodies.add(show(m));
        return "[" + String.join(" ", bodies) + "]";
    }

    static String browse(QueueBrowser browser) throws JMSException {
        List<String> bodies = new ArrayList<>();
        for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements(); ) bodies.add(show((Message) all.nextElement()));
        return "[" + String.join(" ", bodies) + "]";
    }

    static String failure(Step step) throws Exception {
        try {
            step.run();
            return "succeeded";
        } catch (InvalidDestinationException | InvalidClientIDException e) {
            return e.getClass().getSimpleName();
        } catch (JMSException e) {
            return "refused";
        }
    }

    static void scenario(String name, String expected, Scenario scenario) {
        Object observed;
        try (Client client = new Client(url)) {
            observed = scenario.run(client);
        } catch (Exception e) {
            observed = e.toString().replaceAll("\\s+", " ");
        }
        System.out.println(name + "\t" + expected + "\t" + observed);
    }

    static void messages() {
        scenario("large bytes message", "true", c -> {
            byte[] body = new byte[90_000];
            new java.util.Random(1).nextBytes(body);
            BytesMessage m = c.session.createBytesMessage();
            m.writeBytes(body);
            return Arrays.equals(body, c.roundTrip(m).getBody(byte[].class));
        });
        scenario("map message", "7", c -> {
            MapMessage m = c.session.createMapMessage();
            m.setInt("n", 7);
            return ((MapMessage) c.roundTrip(m)).getInt("n");
        });
        scenario("stream message", "2.5", c -> {
            StreamMessage m = c.session.createStreamMessage();
            m.writeDouble(2.5);
            return ((StreamMessage) c.roundTrip(m)).readDouble();
        });
        scenario("object message", "a", c -> show(c.roundTrip(c.session.createObjectMessage("a"))));
        scenario("message without a body", "null", c -> show(c.roundTrip(c.session.createMessage())));
        scenario("delivery delay", "succeeded", c -> failure(() -> {
            MessageProducer producer = c.session.createProducer(c.queue);
            producer.setDeliveryDelay(10);
            producer.send(c.session.createMessage());
        }));
        scenario("expiry", "[kept]", c -> {
            c.session.createProducer(c.queue).send(c.session.createTextMessage("old"), DeliveryMode.PERSISTENT, 4, 1);
            Thread.sleep(20);
            c.send(c.queue, "kept");
            return take(c.other("&jms.localMessageExpiry=false").createConsumer(c.queue), 1);
        });
    }

    static void queues() {
        scenario("queue order", "[a b c]", c -> {
            c.send(c.queue, "a", "b", "c");
            return take(c.consumer(), 3);
        });
        scenario("priorities", "[9 4 0]", c -> {
            MessageProducer producer = c.session.createProducer(c.queue);
            for (int p : new int[] {0, 9, 4}) producer.send(c.session.createTextMessage("" + p), DeliveryMode.PERSISTENT, p, 0);
            return take(c.consumer(), 3);
        });
        scenario("browser", "[a b][b][a b]", c -> {
            c.send(c.queue, "a", "b");
            return browse(c.session.createBrowser(c.queue)) + browse(c.session.createBrowser(c.queue, "colour = 'b'"))
                + take(c.consumer(), 2);
        });
        for (String field : List.of("colour", "JMSCorrelationID", "JMSType")) {
            scenario("selector on " + field, "[red][blue green]", c -> {
                c.send(c.queue, "blue", "red", "green");
                return take(c.session.createConsumer(c.queue, field + " = 'red'"), 1) + take(c.consumer(), 2);
            });
        }
        scenario("selector on JMSMessageID", "[b]", c -> {
            c.send(c.queue, "a");
            Message m = c.session.createTextMessage("b");
            c.session.createProducer(c.queue).send(m);
            return take(c.session.createConsumer(c.queue, "JMSMessageID = '" + m.getJMSMessageID() + "'"), 1);
        });
        scenario("invalid selector", "refused",
            c -> failure(() -> c.other("&jms.validateSelector=false").createConsumer(c.queue, "a = = 1")));
        scenario("prefetched messages are not redelivered", "abc", c -> {
            c.send(c.queue, "a", "b", "c");
            String seen = "";
            for (int i = 0; i < 3; i++) {
                try (MessageConsumer consumer = c.consumer()) { seen += next(consumer); }
            }
            return seen;
        });
        scenario("recover", "a[a#2]", c -> {
            c.send(c.queue, "a");
            Session session = c.connection.createSession(Session.CLIENT_ACKNOWLEDGE);
            MessageConsumer consumer = session.createConsumer(c.queue);
            String first = next(consumer);
            session.recover();
            return first + take(consumer, 1);
        });
        scenario("session closed without acknowledging", "a[a#2]", c -> {
            c.send(c.queue, "a");
            Session session = c.connection.createSession(Session.CLIENT_ACKNOWLEDGE);
            String first = next(session.createConsumer(c.queue));
            session.close();
            return first + take(c.consumer(), 1);
        });
        scenario("session closed with prefetched messages", "a[b]", c -> {
            c.send(c.queue, "a", "b");
            Session session = c.connection.createSession();
            String first = next(session.createConsumer(c.queue));
            session.close();
            return first + take(c.consumer(), 1);
        });
        scenario("connection closed with prefetched messages", "a[b]", c -> {
            c.send(c.queue, "a", "b");
            Connection connection = c.connect(null, "");
            String first = next(connection.createSession().createConsumer(c.queue));
            connection.close();
            return first + take(c.consumer(), 1);
        });
        for (int mode : new int[] {Session.CLIENT_ACKNOWLEDGE, Session.SESSION_TRANSACTED}) {
            String step = mode == Session.CLIENT_ACKNOWLEDGE ? "acknowledging" : "committing";
            scenario("connection closed without " + step, "a[a#2 b]", c -> {
                c.send(c.queue, "a", "b");
                Connection connection = c.connect(null, "");
                String first = next(connection.createSession(mode).createConsumer(c.queue));
                connection.close();
                return first + take(c.consumer(), 2);
            });
        }
        scenario("temporary queue", "[reply]", c -> {
            Message request = c.session.createMessage();
            request.setJMSReplyTo(c.session.createTemporaryQueue());
            post(c.other(""), c.roundTrip(request).getJMSReplyTo(), "reply");
            return take(c.session.createConsumer(request.getJMSReplyTo()), 1);
        });
        scenario("reply to a deleted temporary queue", "InvalidDestinationException", c -> {
            TemporaryQueue temporary = c.session.createTemporaryQueue();
            Message request = c.session.createMessage();
            request.setJMSReplyTo(temporary);
            Destination replyTo = c.roundTrip(request).getJMSReplyTo();
            temporary.delete();
            return failure(() -> post(c.other(""), replyTo, "late"));
        });
        scenario("duplicate client id", "InvalidClientIDException", c -> failure(() -> c.connect(c.name, "")));
    }

    static void topics() {
        scenario("fan-out", "[a b][a b]", c -> {
            c.send(c.topic, "early");
            MessageConsumer one = c.session.createConsumer(c.topic);
            MessageConsumer two = c.other("").createConsumer(c.topic);
            c.send(c.topic, "a", "b");
            return take(one, 2) + take(two, 2);
        });
        scenario("temporary topic with a selector", "[a b][b]", c -> {
            Topic topic = c.session.createTemporaryTopic();
            MessageConsumer one = c.session.createConsumer(topic);
            MessageConsumer two = c.session.createConsumer(topic, "colour = 'b'");
            c.send(topic, "a", "b");
            return take(one, 2) + take(two, 1);
        });
        scenario("anonymous producer", "[t][q]", c -> {
            MessageProducer producer = c.session.createProducer(null);
            producer.send(c.topic, c.session.createTextMessage("early"));
            MessageConsumer subscriber = c.session.createConsumer(c.topic);
            producer.send(c.topic, c.session.createTextMessage("t"));
            producer.send(c.queue, c.session.createTextMessage("q"));
            return take(subscriber, 1) + take(c.consumer(), 1);
        });
        for (boolean durable : new boolean[] {false, true}) {
            scenario(durable ? "durable no-local" : "no-local", "[theirs]", c -> {
                MessageConsumer consumer = durable ? c.session.createDurableConsumer(c.topic, "s", null, true)
                                                   : c.session.createConsumer(c.topic, null, true);
                c.send(c.topic, "mine");
                post(c.other(""), c.topic, "theirs");
                return take(consumer, 1);
            });
        }
        scenario("wildcard subscription", "succeeded",
            c -> failure(() -> c.session.createConsumer(c.session.createTopic(c.name + ".#"))));
    }

    static void subscriptions() {
        scenario("durable subscription across connections", "a[b]", c -> {
            MessageConsumer consumer = c.session.createDurableConsumer(c.topic, "s");
            c.send(c.topic, "a");
            String first = next(consumer);
            c.connection.close();
            post(c.other(""), c.topic, "b");
            return first + take(c.connect(c.name, "").createSession().createDurableConsumer(c.topic, "s"), 1);
        });
        scenario("durable subscription with a new selector", "[c]", c -> {
            c.session.createDurableConsumer(c.topic, "s").close();
            c.send(c.topic, "a");
            MessageConsumer consumer = c.session.createDurableConsumer(c.topic, "s", "colour <> 'b'", false);
            c.send(c.topic, "b", "c");
            return take(consumer, 1);
        });
        scenario("unsubscribe", "[]", c -> {
            c.session.createDurableConsumer(c.topic, "s").close();
            c.send(c.topic, "a");
            c.session.unsubscribe("s");
            return take(c.session.createDurableConsumer(c.topic, "s"), 0);
        });
        scenario("unsubscribe from an unknown name", "InvalidDestinationException", c -> failure(() -> c.session.unsubscribe("s")));
        for (boolean global : new boolean[] {false, true}) {
            String scope = global ? " without a client id" : " with a client id";
            scenario("shared subscription" + scope, "ab[]", c -> {
                Session session = c.connect(global ? null : c.name + "2", PULL).createSession();
                MessageConsumer one = session.createSharedConsumer(c.topic, c.name);
                MessageConsumer two = (global ? c.other(PULL) : session).createSharedConsumer(c.topic, c.name);
                c.send(c.topic, "a", "b");
                return next(one) + next(two) + take(one, 0);
            });
            scenario("shared durable subscription" + scope, "ab[]", c -> {
                Session session = c.connect(global ? null : c.name + "2", PULL).createSession();
                session.createSharedDurableConsumer(c.topic, c.name).close();
                c.send(c.topic, "a", "b", "c");
                MessageConsumer one = session.createSharedDurableConsumer(c.topic, c.name);
                MessageConsumer two = (global ? c.other(PULL) : session).createSharedDurableConsumer(c.topic, c.name);
                String seen = next(one) + next(two);
                one.close();
                two.close();
                session.unsubscribe(c.name);
                return seen + take(session.createSharedDurableConsumer(c.topic, c.name), 0);
            });
        }
        scenario("shared subscription in use with another selector", "refused", c -> {
            c.other("").createSharedDurableConsumer(c.topic, c.name);
            return failure(() -> c.other("").createSharedDurableConsumer(c.topic, c.name, "a = 1"));
        });
    }

    static void transactions() {
        for (boolean topic : new boolean[] {false, true}) {
            scenario("transacted send to a " + (topic ? "topic" : "queue"), "[][b c]", c -> {
                Destination to = topic ? c.topic : c.queue;
                MessageConsumer consumer = c.session.createConsumer(to);
                Session session = c.transacted();
                post(session, to, "a");
                session.rollback();
                post(session, to, "b", "c");
                String before = take(consumer, 0);
                session.commit();
                return before + take(consumer, 2);
            });
        }
        scenario("rollback in one of two subscriptions", "a[a#2][a]", c -> {
            Session session = c.transacted();
            MessageConsumer one = session.createConsumer(c.topic);
            MessageConsumer two = c.other(PULL).createConsumer(c.topic);
            c.send(c.topic, "a");
            String first = next(one);
            session.rollback();
            return first + take(one, 1) + take(two, 1);
        });
        scenario("commit after closing the consumer", "a[b]", c -> {
            c.send(c.queue, "a", "b");
            Session session = c.transacted();
            MessageConsumer consumer = session.createConsumer(c.queue);
            String first = next(consumer);
            consumer.close();
            session.commit();
            return first + take(c.consumer(), 1);
        });
        scenario("dead letter after ten deliveries", "true[]true", c -> {
            c.send(c.queue, c.name);
            Session session = c.transacted();
            MessageConsumer consumer = session.createConsumer(c.queue);
            String last = "";
            for (int i = 0; i < 10; i++) {
                last = next(consumer);
                session.rollback();
            }
            MessageConsumer dead = c.session.createConsumer(c.session.createQueue("DLQ"), "colour = '" + c.name + "'");
            return last.endsWith("#10") + take(consumer, 0) + next(dead).startsWith(c.name);
        });
    }

    public static void main(String[] arguments) {
        url = arguments[0];
        messages();
        queues();
        topics();
        subscriptions();
        transactions();
    }
}
