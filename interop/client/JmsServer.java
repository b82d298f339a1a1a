// Answers one text request at its JMSReplyTo. Arguments: URL QUEUE
import jakarta.jms.*;
import org.apache.qpid.jms.JmsConnectionFactory;

public final class JmsServer {
    public static void main(String[] arguments) throws JMSException {
        try (Connection connection = new JmsConnectionFactory(arguments[0]).createConnection()) {
            connection.start();
            Session session = connection.createSession();
            Message request = session.createConsumer(session.createQueue(arguments[1])).receive(60_000);
            Message reply = session.createTextMessage("re: " + request.getBody(String.class));
            reply.setJMSCorrelationID(request.getJMSMessageID());
            session.createProducer(request.getJMSReplyTo()).send(reply);
        }
    }
}
