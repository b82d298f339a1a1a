import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.ConstantPendingMessageLimitStrategy;
import org.apache.activemq.broker.region.policy.IndividualDeadLetterStrategy;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.broker.region.policy.VMPendingQueueMessageStoragePolicy;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;

/** ActiveMQ Classic with the store and policies of its conf/activemq.xml, and AMQP and OpenWire on loopback. */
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
        addPolicy(broker, new ActiveMQTopic(">"), topics);
        for (var kind : new String[] {"plain", "priority", "exclusive", "block"})
            addPolicy(broker, new ActiveMQQueue("kinds." + kind + ".>"), policyOf(kind));
        addPolicy(broker, new ActiveMQTopic("kinds.plain.>"), policyOf("plain"));
        for (var size : new int[] {1, 2, 100}) {
            var paged = new PolicyEntry();
            paged.setMaxBrowsePageSize(size);
            addPolicy(broker, new ActiveMQQueue("page" + size + ".>"), paged);
        }
        var options = "?maximumConnections=1000&wireFormat.maxFrameSize=";
        var connector = broker.addConnector("amqp://127.0.0.1:" + arguments[0] + options + (100 << 20));
        var limited = broker.addConnector("amqp://127.0.0.1:0" + options + (1 << 20));
        var converting = broker.addConnector("amqp://127.0.0.1:0" + options + (100 << 20) + "&transport.transformer=jms");
        var openWire = broker.addConnector("tcp://127.0.0.1:0" + options + (100 << 20));
        broker.start();
        System.out.println("jms_port=" + converting.getConnectUri().getPort());
        System.out.println("openwire_port=" + openWire.getConnectUri().getPort());
        System.out.println("limited_port=" + limited.getConnectUri().getPort());
        System.out.println("port=" + connector.getConnectUri().getPort());
        broker.waitUntilStopped();
    }

    static void addPolicy(BrokerService broker, ActiveMQDestination pattern, PolicyEntry policy) {
        policy.setDestination(pattern);  // It decides between policies that both match.
        broker.getDestinationPolicy().put(pattern, policy);
    }

    /** The kinds of queue of interop/queues, which a client cannot declare on this broker. */
    static PolicyEntry policyOf(String kind) {
        var deadLetters = new IndividualDeadLetterStrategy();
        deadLetters.setQueuePrefix("dead.");
        deadLetters.setTopicPrefix("dead.");
        deadLetters.setProcessNonPersistent(true);
        var policy = new PolicyEntry();
        policy.setDeadLetterStrategy(deadLetters);
        policy.setPrioritizedMessages(kind.equals("priority"));
        policy.setAllConsumersExclusiveByDefault(kind.equals("exclusive"));
        if (kind.equals("block")) {
            policy.setMemoryLimit(1 << 20);
            policy.setPendingQueuePolicy(new VMPendingQueueMessageStoragePolicy());
        }
        return policy;
    }
}
