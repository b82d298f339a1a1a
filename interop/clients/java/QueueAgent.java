import jakarta.jms.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Runs the jobs of interop/queues with Qpid JMS. The README there has the protocol. */
public class QueueAgent {
    static final int INDIVIDUAL_ACKNOWLEDGE = 101;
    static final Map<String, Integer> ACK_TYPES = Map.of("accept", 1, "reject", 2, "release", 3, "modify", 4);

    final String id, entry;
    final Map<String, String> settings = new HashMap<>();
    final CompletableFuture<Void> stop = new CompletableFuture<>();
    int tries;

    QueueAgent(String[] words) {
        id = words[0];
        entry = words[1];
        for (int i = 2; i < words.length; i += 2) settings.put(words[i], words[i + 1]);
    }

    boolean has(String key) { return settings.containsKey(key); }
    int number(String key) { return Integer.parseInt(settings.get(key)); }
    void report(String event) { System.out.println(id + " " + event.replace('\n', ' ')); }

    Destination address(Session session) throws JMSException {
        var name = settings.get("address");
        return has("subscription") || has("topic") ? session.createTopic(name) : session.createQueue(name);
    }

    /** The application's work. Returns what to do with the message. */
    String handle(Message message) throws JMSException, InterruptedException {
        int n = Integer.parseInt(message.getBody(String.class).substring(1, 5));
        report("seen " + n + " " + (message.getIntProperty("JMSXDeliveryCount") - 1));
        var action = "accept";
        if ((has("once") || n == number("target")) && tries++ < number("times")) {
            action = settings.get("action");
            Thread.sleep(number("pause_ms"));
        }
        if (has("once")) stop.complete(null);
        if (action.equals("accept")) report("done " + n);
        return action;
    }

    void listen(Message message) {
        try {
            if (handle(message).equals("throw")) throw new RuntimeException("the handler fails");
        } catch (JMSException | InterruptedException e) {
            report("error " + e);
        }
    }

    void receive(Connection connection) throws Exception {
        int mode = switch (settings.get("action")) {
            case "rollback" -> Session.SESSION_TRANSACTED;
            case "throw" -> Session.AUTO_ACKNOWLEDGE;
            default -> INDIVIDUAL_ACKNOWLEDGE;
        };
        var session = connection.createSession(mode);
        var from = has("subscription")
            ? session.createDurableConsumer((Topic) address(session), settings.get("subscription"))
            : session.createConsumer(address(session));
        connection.start();
        if (mode == Session.AUTO_ACKNOWLEDGE) {
            from.setMessageListener(this::listen);
            stop.join();
        }
        while (!stop.isDone()) {
            var message = from.receive(200);
            if (message == null) continue;
            var action = handle(message);
            if (action.equals("rollback")) session.rollback();
            else if (action.equals("recover")) session.recover();
            else if (session.getTransacted()) session.commit();
            else if (!action.equals("hold")) {
                message.setIntProperty("JMS_AMQP_ACK_TYPE", ACK_TYPES.get(action));
                message.acknowledge();
                // The broker acts on the outcome before it gets more credit.
                if (!action.equals("accept")) Thread.sleep(number("pause_ms"));
            }
        }
        // Closing a consumer that holds a message would release its prefetch. Closing the connection does not.
        if (!settings.get("action").equals("hold")) from.close();
    }

    /** Completes with whether the broker has accepted message n. */
    Future<Boolean> post(Session session, MessageProducer to, int n) throws JMSException {
        var digits = String.valueOf(10_000 + n).substring(1);
        var message = session.createTextMessage("#" + digits + "#" + "x".repeat(number("bytes") - 6));
        if (has("key")) message.setStringProperty("k", digits);
        if (has("group")) message.setStringProperty("JMSXGroupID", String.valueOf(n % 3));
        if (has("groups")) message.setStringProperty("JMSXGroupID", settings.get("groups").split(",")[n]);
        if (has("duplicate_ids")) message.setStringProperty("_AMQ_DUPL_ID", digits);
        if (has("ttl_ms")) to.setTimeToLive(number("ttl_ms"));
        to.setDisableMessageID(has("no_ids"));
        if (has("priority")) to.setPriority(9 - 10 * n / number("count"));
        var accepted = new CompletableFuture<Boolean>();
        to.send(message, new CompletionListener() {
            public void onCompletion(Message m) { accepted.complete(true); }
            public void onException(Message m, Exception e) { accepted.complete(false); }
        });
        return accepted;
    }

    void send(Connection connection, int window) throws Exception {
        var session = connection.createSession();
        var to = session.createProducer(address(session));
        var waiting = new TreeSet<Integer>();
        for (int n = 0; n < number("count"); n++) waiting.add(n);
        while (!waiting.isEmpty() && !stop.isDone()) {
            var outcomes = new TreeMap<Integer, Future<Boolean>>();
            for (int n : waiting.stream().limit(window).toList()) outcomes.put(n, post(session, to, n));
            for (int n : outcomes.keySet()) {
                if (!outcomes.get(n).get(60, TimeUnit.SECONDS)) continue;
                report("sent " + n);
                waiting.remove(n);
            }
            if (!Collections.disjoint(waiting, outcomes.keySet())) {
                report("refused");
                Thread.sleep(200);
            }
        }
    }

    void run() {
        var url = "amqp://127.0.0.1:" + number("port") + (has("no_prefetch") ? "?jms.prefetchPolicy.all=0" : "");
        var factory = new JmsConnectionFactory(has("reconnect") ? "failover:(" + url + ")" : url);
        factory.setClientID(settings.get("container"));
        factory.setReceiveLocalOnly(true);  // Polling for the stop must not drain the link.
        try (var connection = factory.createConnection()) {
            if (entry.equals("receive")) receive(connection);
            else send(connection, entry.equals("pipeline") ? number("count") : 1);
        } catch (Exception e) {
            report("error " + e);
        }
        report("end");
    }

    public static void main(String[] arguments) {
        var jobs = new HashMap<String, QueueAgent>();
        for (var input = new Scanner(System.in); input.hasNextLine();) {
            var job = new QueueAgent(input.nextLine().split(" "));
            if (job.entry.equals("stop")) {
                jobs.get(job.id).stop.complete(null);
            } else {
                jobs.put(job.id, job);
                new Thread(job::run).start();
            }
        }
        System.exit(0);
    }
}
