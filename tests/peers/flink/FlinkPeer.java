import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.DeploymentOptions;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/** Submits an endless job with checkpoints, prints its id and ends. The argument is the folder with Flink's configuration. */
public class FlinkPeer {
    private static final long CHECKPOINT_INTERVAL_MS = 5_000;

    public static void main(String[] arguments) throws Exception {
        Configuration settings = GlobalConfiguration.loadConfiguration(arguments[0]);
        settings.set(DeploymentOptions.TARGET, "remote");

        StreamExecutionEnvironment environment = new StreamExecutionEnvironment(settings);
        environment.enableCheckpointing(CHECKPOINT_INTERVAL_MS);

        var numbers = new DataGeneratorSource<Long>(number -> number, Long.MAX_VALUE, RateLimiterStrategy.perSecond(1), Types.LONG);
        environment.fromSource(numbers, WatermarkStrategy.noWatermarks(), "numbers").sinkTo(new DiscardingSink<>());

        System.out.println("submitted " + environment.executeAsync("numbers").getJobID());
        System.exit(0);
    }
}
