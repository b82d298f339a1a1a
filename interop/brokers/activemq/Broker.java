import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.ConstantPendingMessageLimitStrategy;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.ActiveMQTopic;

/** ActiveMQ Classic with the store and policies of its conf/activemq.xml, and AMQP on loopback. */
public class Broker {
    public static void main(String[] arguments) throws Exception {
        var broker = new BrokerService();
        broker.setUseJmx(false);
        broker.setDataDirectory(System.getProperty("activemq.base") + "/data");
        broker.setDeleteAllMessagesOnStartup(!arguments[1].equals("restart"));
        broker.getSystemUsage().getMemoryUsage().setPercentOfJvmHeap(70);
        var pending = new ConstantPendingMessageLimitStrategy();
        pending.setLimit(1000);
        var topics = new PolicyEntry();
        topics.setPendingMessageLimitStrategy(pending);
        broker.setDestinationPolicy(new PolicyMap());
        broker.getDestinationPolicy().put(new ActiveMQTopic(">"), topics);
        var options = "?maximumConnections=1000&wireFormat.maxFrameSize=";
        var connector = broker.addConnector("amqp://127.0.0.1:" + arguments[0] + options + (100 << 20));
        var limited = broker.addConnector("amqp://127.0.0.1:0" + options + (1 << 20));
        broker.start();
        System.out.println("limited_port=" + limited.getConnectUri().getPort());
        System.out.println("port=" + connector.getConnectUri().getPort());
        broker.waitUntilStopped();
    }
}
