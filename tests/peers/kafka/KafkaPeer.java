import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A client of Kafka. Argument: the bootstrap servers. It answers each command on the standard input with `reply` and JSON. */
public final class KafkaPeer {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final int RECORDS = 100;

    private final String servers;
    private final Admin admin;

    private KafkaPeer(String servers) {
        this.servers = servers;
        admin = Admin.create(Map.of("bootstrap.servers", servers, "request.timeout.ms", 10_000, "default.api.timeout.ms", 15_000));
    }

    public static void main(String[] arguments) throws Exception {
        KafkaPeer peer = new KafkaPeer(arguments[0]);

        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            Object reply;
            try {
                reply = peer.execute(input.nextLine().split(" "));
            } catch (ExecutionException exception) {
                reply = Map.of("error", exception.getCause().toString());
            }
            System.out.println("reply " + JSON.writeValueAsString(reply));
        }
    }

    private Object execute(String[] words) throws Exception {
        switch (words[0]) {
            case "status" -> {
                return status();
            }
            case "reassignments" -> {
                return admin.listPartitionReassignments().reassignments().get().keySet().stream().map(String::valueOf).sorted().toList();
            }
            case "create" -> create(words[1], brokers(words));
            case "reassign" -> reassign(words[1], brokers(words));
            case "configure" -> configure(ConfigResource.Type.TOPIC, words);
            case "configure-broker" -> configure(ConfigResource.Type.BROKER, words);
            case "transfer" -> transfer(words[1]);
            case "delete" -> admin.deleteTopics(List.of(words[1])).all().get();
            default -> throw new IllegalArgumentException("unknown command: " + words[0]);
        }
        return Map.of();
    }

    private Map<String, Object> status() throws Exception {
        var cluster = admin.describeCluster();
        var brokers = cluster.nodes().get().stream().map(node -> node.host() + ":" + node.port()).sorted().toList();

        Map<String, Object> partitions = new HashMap<>();
        for (var topic : admin.describeTopics(admin.listTopics().names().get()).allTopicNames().get().values()) {
            for (var partition : topic.partitions()) {
                var state = Map.of("leader", id(partition.leader()), "in_sync", partition.isr().size() == partition.replicas().size());
                partitions.put(topic.name() + "-" + partition.partition(), state);
            }
        }
        return Map.of("controller", id(cluster.controller().get()), "brokers", brokers, "partitions", partitions);
    }

    private static List<Integer> brokers(String[] words) {
        return Arrays.stream(words).skip(2).map(Integer::valueOf).toList();
    }

    private static int id(Node broker) {
        return broker == null ? -1 : broker.id();
    }

    /** The topic has one partition, with a replica on each of the brokers. */
    private void create(String topic, List<Integer> brokers) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, Map.of(0, brokers)))).all().get();
    }

    /** Without brokers, it cancels the reassignment. */
    private void reassign(String topic, List<Integer> brokers) throws Exception {
        var target = Optional.of(brokers).filter(list -> !list.isEmpty()).map(NewPartitionReassignment::new);
        admin.alterPartitionReassignments(Map.of(new TopicPartition(topic, 0), target)).all().get();
    }

    private void configure(ConfigResource.Type type, String[] words) throws Exception {
        var resource = new ConfigResource(type, words[1]);
        var entry = new ConfigEntry(words[2], words[3]);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET)))).all().get();
    }

    /** Writes records, and reads them in a consumer group. */
    private void transfer(String topic) throws Exception {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer())) {
            for (int number = 0; number < RECORDS; number++) {
                producer.send(new ProducerRecord<>(topic, "record " + number)).get();
            }
        }

        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", "readers", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            int count = 0;
            while (count < RECORDS) {
                count += consumer.poll(Duration.ofSeconds(1)).count();
            }
        }
    }
}
