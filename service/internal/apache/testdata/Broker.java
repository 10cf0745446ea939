import org.apache.kafka.common.Uuid;

/** Broker formats a directory and runs Kafka on it. One JVM does both, which saves seconds. */
public class Broker {
    public static void main(String[] properties) {
        kafka.tools.StorageTool.execute(new String[] {"format", "--cluster-id=" + Uuid.randomUuid(), "--config", properties[0]}, System.out);
        kafka.Kafka.main(properties);
    }
}
