import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.api.Consumer;
import org.apache.pulsar.client.api.Message;
import org.apache.pulsar.client.api.Producer;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.Schema;

/**
 * A client of Pulsar. Its argument is the service URL. For each topic in its input, it sends messages, receives them and prints
 * "delivered". It ends at the first failure.
 */
public class PulsarPeer {
    private static final int MESSAGES = 20;
    private static final int TIMEOUT_SECONDS = 90;

    public static void main(String[] arguments) throws Exception {
        var builder = PulsarClient.builder().serviceUrl(arguments[0]).operationTimeout(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        try (PulsarClient client = builder.build()) {
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
            for (String topic; (topic = input.readLine()) != null; ) {
                deliver(client, topic);
                System.out.println("delivered " + topic);
            }
        }
    }

    private static void deliver(PulsarClient client, String topic) throws Exception {
        try (Consumer<String> consumer = client.newConsumer(Schema.STRING).topic(topic).subscriptionName("billing").subscribe();
                Producer<String> producer = client.newProducer(Schema.STRING).topic(topic).create()) {
            for (int number = 0; number < MESSAGES; number++) {
                producer.send("order " + number);

                Message<String> message = consumer.receive(TIMEOUT_SECONDS, TimeUnit.SECONDS);
                if (message == null) {
                    throw new IllegalStateException("a message of " + topic + " has not arrived");
                }
                consumer.acknowledge(message);
            }
        }
    }
}
