import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;

/**
 * Counter is an application of Kafka Streams that runs until it is killed. Its arguments are the brokers and the directory for its state.
 * It copies the topic "in" to "out", through a repartition topic and a store. The values of each key must be 1, 2, 3 and so on.
 */
public class Counter {
    static int calls;

    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("in").groupBy((key, value) -> key).aggregate(() -> "0", Counter::next).toStream().to("out");
        new KafkaStreams(builder.build(), Clients.config(args[0], "application.id", "counter", "state.dir", args[1],
            "processing.guarantee", "exactly_once_v2",
            "default.key.serde", Serdes.StringSerde.class.getName(), "default.value.serde", Serdes.StringSerde.class.getName(),
            "statestore.cache.max.bytes", "0", // a cache would merge the results of a key
            "linger.ms", "5", // a kill then finds records in the open transaction
            "group.instance.id", "only" // a new process does not wait for the session of the killed one
        )).start();
    }

    /** next returns the value if the store agrees with it. Otherwise the test finds a complaint in the output. */
    static String next(String key, String value, String stored) {
        if (++calls % 100 == 0) LockSupport.parkNanos(10_000_000); // the work must last long enough for a kill
        return stored.equals("" + (Long.parseLong(value) - 1)) ? value : value + " after " + stored + " in the store";
    }
}
