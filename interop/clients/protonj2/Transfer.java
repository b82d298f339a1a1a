import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import org.apache.qpid.protonj2.client.Client;
import org.apache.qpid.protonj2.client.Connection;
import org.apache.qpid.protonj2.client.ConnectionOptions;
import org.apache.qpid.protonj2.client.Message;
import org.apache.qpid.protonj2.client.Receiver;
import org.apache.qpid.protonj2.client.ReceiverOptions;
import org.apache.qpid.protonj2.client.Sender;
import org.apache.qpid.protonj2.client.Tracker;

/** A client on Qpid ProtonJ2: Transfer URL MODE ADDRESS COUNT SIZE (see ../README.md). */
public class Transfer {
    private final List<Tracker> sent = new ArrayList<>();
    private int accepted;
    private int received;

    private void run(URI url, String mode, String address, int count, int size) throws Exception {
        String[] login = url.getUserInfo().split(":", 2);
        Connection connection = Client.create().connect(url.getHost(), url.getPort(),
            new ConnectionOptions().user(login[0]).password(login[1]));
        Sender sender = mode.equals("recv") ? null : connection.openSender(address);
        Receiver receiver = mode.equals("send") ? null
            : connection.openReceiver(address, new ReceiverOptions().creditWindow(10));
        while (sender != null && sent.size() < count) {
            sent.add(sender.send(Message.create(new byte[size])));
            while (receiver != null && received < count && receiver.tryReceive() != null) {
                ++received;
            }
        }
        for (; receiver != null && received < count; ++received) {
            receiver.receive();
        }
        for (Tracker tracker : sent) {
            tracker.awaitAccepted();
            ++accepted;
        }
        connection.close();
    }

    public static void main(String[] arguments) {
        Transfer t = new Transfer();
        int status = 0;
        try {
            t.run(URI.create(arguments[0]), arguments[1], arguments[2], Integer.parseInt(arguments[3]),
                Integer.parseInt(arguments[4]));
        } catch (Exception e) {
            System.err.println("protonj2: " + e);
            status = 1;
        }
        System.out.printf("sent=%d accepted=%d received=%d%n", t.sent.size(), t.accepted, t.received);
        System.exit(status);
    }
}
