import java.util.concurrent.CountDownLatch;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;

/** Artemis with the broker.xml and the login domains that the script beside this file writes. */
public class Broker {
    public static void main(String[] arguments) throws Exception {
        var broker = new EmbeddedActiveMQ()
            .setConfigResourcePath("file:" + System.getProperty("artemis.instance") + "/etc/broker.xml")
            .setSecurityManager(new ActiveMQJAASSecurityManager("activemq", "certificates"))
            .start();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            try {
                broker.stop();
            } catch (Exception e) {
                e.printStackTrace();
            }
        }));
        new CountDownLatch(1).await();
    }
}
