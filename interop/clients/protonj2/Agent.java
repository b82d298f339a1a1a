import java.net.URI;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import org.apache.qpid.protonj2.client.Client;
import org.apache.qpid.protonj2.client.Connection;
import org.apache.qpid.protonj2.client.ConnectionOptions;
import org.apache.qpid.protonj2.client.Delivery;
import org.apache.qpid.protonj2.client.DeliveryMode;
import org.apache.qpid.protonj2.client.Message;
import org.apache.qpid.protonj2.client.Receiver;
import org.apache.qpid.protonj2.client.ReceiverOptions;
import org.apache.qpid.protonj2.client.Sender;
import org.apache.qpid.protonj2.client.SenderOptions;
import org.apache.qpid.protonj2.client.Tracker;

/** The agent of the interop pairings on the Qpid ProtonJ2 client (see ../README.md). */
public class Agent {
    private final Map<String, String> options = new HashMap<>(Map.of(
        "to", "", "count", "1", "size", "0", "credit", "100", "snd", "mixed", "rcv", "first", "action", "accept",
        "idle", "0"));
    private final Map<String, Integer> outcomes = new TreeMap<>();
    private Connection connection;
    private String address;
    private int received;
    private int cameSettled;

    private int number(String name) {
        return Integer.parseInt(options.get(name));
    }

    /** The library has two delivery modes in place of the settle modes. */
    private DeliveryMode deliveryMode() {
        if (options.get("rcv").equals("second")) {
            throw new UnsupportedOperationException("the library has no rcv-settle-mode second");
        }
        return options.get("snd").equals("settled") ? DeliveryMode.AT_MOST_ONCE : DeliveryMode.AT_LEAST_ONCE;
    }

    private Receiver openReceiver(int creditWindow) throws Exception {
        return connection.openReceiver(address,
            new ReceiverOptions().creditWindow(creditWindow).autoAccept(false).deliveryMode(deliveryMode()))
            .openFuture().get();
    }

    private void echo() throws Exception {
        Receiver receiver = openReceiver(number("credit"));
        Sender sender = connection.openSender(options.get("to"));
        while (true) {
            Delivery delivery = receiver.receive();
            sender.send(delivery.message()).awaitAccepted();
            delivery.accept();
        }
    }

    private void send() throws Exception {
        DeliveryMode mode = deliveryMode();
        Sender sender = connection.openSender(address, new SenderOptions().deliveryMode(mode));
        for (int i = 0; i < number("count"); ++i) {
            Tracker tracker = sender.send(Message.create(number("size") > 0 ? "x".repeat(number("size")) : "" + i));
            String outcome = mode == DeliveryMode.AT_MOST_ONCE ? "settled"
                : tracker.awaitSettlement().remoteState().getType().name().toLowerCase(Locale.ROOT);
            outcomes.merge(outcome, 1, Integer::sum);
            if ((i + 1) % 100 == 0) {
                System.out.println("progress " + (i + 1));
            }
        }
    }

    private void receive() throws Exception {
        int count = number("count");
        int granted = Math.min(number("credit"), count);
        Receiver receiver = openReceiver(0).addCredit(granted);
        while (received < count) {
            Delivery delivery = receiver.receive();
            ++received;
            cameSettled += delivery.remoteSettled() ? 1 : 0;
            switch (options.get("action")) {
                case "hold" -> { }
                case "release" -> delivery.release();
                case "reject" -> delivery.reject("amqp:not-allowed", "by the test");
                case "modify" -> delivery.modified(true, false);
                default -> delivery.accept();
            }
            if (granted++ < count) {
                receiver.addCredit(1);
            }
        }
        if (options.get("action").equals("hold")) {
            System.out.println("ready");
            receiver.receive();
        }
    }

    private void drain() throws Exception {
        Receiver receiver = openReceiver(0).addCredit(number("credit"));
        receiver.drain().get();
        for (Delivery delivery; (delivery = receiver.tryReceive()) != null; ++received) {
            delivery.accept();
        }
    }

    private void run(URI url, String mode) throws Exception {
        String[] login = url.getUserInfo().split(":", 2);
        connection = Client.create().connect(url.getHost(), url.getPort(),
            new ConnectionOptions().user(login[0]).password(login[1]).idleTimeout(number("idle")));
        switch (mode) {
            case "echo" -> echo();
            case "send" -> send();
            case "recv" -> receive();
            case "drain" -> drain();
            default -> throw new IllegalArgumentException("no mode " + mode);
        }
        connection.close();
    }

    public static void main(String[] arguments) {
        Agent agent = new Agent();
        agent.address = arguments[2];
        for (int i = 3; i < arguments.length; ++i) {
            String[] option = arguments[i].split("=", 2);
            agent.options.put(option[0], option[1]);
        }
        int status = 0;
        try {
            agent.run(URI.create(arguments[0]), arguments[1]);
        } catch (Exception e) {
            System.err.println("protonj2: " + e.getMessage());
            status = 1;
        }
        System.out.print("received=" + agent.received + " settled=" + agent.cameSettled + "\noutcomes");
        agent.outcomes.forEach((name, n) -> System.out.print(" " + name + "=" + n));
        System.out.println();
        System.exit(status);
    }
}
