import com.example.Orders;
import java.util.Scanner;
import org.apache.dubbo.common.utils.NetUtils;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.RpcException;

/**
 * A provider or a consumer of `Orders`. Usage: Application ZOOKEEPER provider REGISTER_MODE PORT, or Application ZOOKEEPER consumer.
 *
 * <p>The consumer makes one call for each line of its input, and prints the result.
 */
public final class Application {
    public static void main(String[] arguments) {
        RegistryConfig registry = new RegistryConfig("zookeeper://" + arguments[0] + "?session=10000&timeout=60000&file-cache=false");
        DubboBootstrap dubbo = DubboBootstrap.getInstance().registry(registry);

        if (arguments[1].equals("provider")) {
            provide(dubbo, arguments[2], Integer.parseInt(arguments[3]));
        } else {
            consume(dubbo);
        }
    }

    private static ApplicationConfig application(String name, String registerMode) {
        ApplicationConfig application = new ApplicationConfig(name);
        application.setRegisterMode(registerMode);
        application.setQosEnable(false);
        application.setEnableFileCache(false);
        return application;
    }

    private static void provide(DubboBootstrap dubbo, String registerMode, int port) {
        String address = NetUtils.getLocalHost() + ":" + port;
        ServiceConfig<Orders> service = new ServiceConfig<>();
        service.setInterface(Orders.class);
        service.setRef(() -> address);

        dubbo.application(application("orders", registerMode)).protocol(new ProtocolConfig("dubbo", port)).service(service).start();
        System.out.println("> ready " + address);
        dubbo.await();
    }

    private static void consume(DubboBootstrap dubbo) {
        ReferenceConfig<Orders> reference = new ReferenceConfig<>();
        reference.setInterface(Orders.class);
        reference.setCheck(false);
        reference.setRetries(0);
        reference.setTimeout(10_000);
        reference.setLoadbalance("roundrobin");

        dubbo.application(application("shop", "all")).reference(reference).start();
        System.out.println("> ready");

        for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            try {
                System.out.println("> result " + reference.get().provider());
            } catch (RpcException exception) {
                System.out.println("> result " + (exception.getMessage().contains("No provider") ? "no provider" : "failed"));
            }
        }
    }
}
