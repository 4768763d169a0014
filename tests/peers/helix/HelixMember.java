import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import org.apache.helix.HelixManager;
import org.apache.helix.HelixManagerFactory;
import org.apache.helix.InstanceType;
import org.apache.helix.NotificationContext;
import org.apache.helix.model.Message;
import org.apache.helix.participant.statemachine.StateModel;
import org.apache.helix.participant.statemachine.StateModelFactory;
import org.apache.helix.participant.statemachine.StateModelInfo;
import org.apache.helix.participant.statemachine.Transition;

/**
 * A member of a Helix cluster. Arguments: the connect string, the cluster, CONTROLLER or PARTICIPANT, and its name.
 * It answers each command on the standard input with `reply` and JSON. Transitions block between `hang` and `resume`.
 */
public final class HelixMember {
    private static volatile CountDownLatch resumed = new CountDownLatch(0);

    @StateModelInfo(initialState = "OFFLINE", states = {"LEADER", "STANDBY", "OFFLINE"})
    public static final class Replica extends StateModel {
        @Transition(from = "*", to = "*")
        public void change(Message message, NotificationContext context) throws InterruptedException {
            if (resumed.getCount() > 0) {
                System.out.println("hangs before " + message.getToState() + " of " + message.getPartitionName());
            }
            resumed.await();
        }
    }

    private static final class ReplicaFactory extends StateModelFactory<Replica> {
        @Override
        public Replica createNewStateModel(String resource, String partition) {
            return new Replica();
        }
    }

    public static void main(String[] arguments) throws Exception {
        InstanceType type = InstanceType.valueOf(arguments[2]);
        HelixManager manager = HelixManagerFactory.getZKHelixManager(arguments[1], arguments[3], type, arguments[0]);
        if (type == InstanceType.PARTICIPANT) {
            manager.getStateMachineEngine().registerStateModelFactory("LeaderStandby", new ReplicaFactory());
        }

        manager.connect();
        Runtime.getRuntime().addShutdownHook(new Thread(manager::disconnect));

        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String command = input.nextLine();
            boolean reply = true;
            switch (command) {
                case "leads" -> reply = manager.isLeader();
                case "hang" -> resumed = new CountDownLatch(1);
                case "resume" -> resumed.countDown();
                default -> throw new IllegalArgumentException("unknown command: " + command);
            }
            System.out.println("reply " + reply);
        }
    }
}
