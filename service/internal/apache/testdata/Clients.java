import java.io.*;
import java.time.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.CloseOptions;

/** Clients reads calls of its public methods, one a line. It answers each with "ok" and the result, or with the exception. */
public class Clients {
    static String stateDir;
    static KafkaConsumer<String, String> follower;

    public static void main(String[] args) throws Exception {
        stateDir = args[0];
        for (Scanner calls = new Scanner(System.in); calls.hasNextLine(); ) {
            String[] words = calls.nextLine().split(" ");
            var method = Arrays.stream(Clients.class.getMethods()).filter(m -> m.getName().equals(words[0])).findAny().orElseThrow();
            try {
                System.out.println("ok " + method.invoke(null, (Object[]) Arrays.copyOfRange(words, 1, words.length)));
            } catch (java.lang.reflect.InvocationTargetException e) {
                e.getCause().printStackTrace();
                System.out.println(e.getCause().toString().replace('\n', ' '));
            }
        }
    }

    public static void groupResumes(String brokers) throws Exception {
        create(brokers, new NewTopic("orders", 2, (short) 3));
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            var sent = new TreeSet<String>();
            try (var producer = producer(brokers, "compression.type", codec)) {
                var answers = new HashMap<String, Future<RecordMetadata>>();
                for (int i = 0; i < 100; i++) {
                    var record = new ProducerRecord<>("orders", i % 2, 1000L + i, "k" + i, codec);
                    record.headers().add("h", new byte[] {(byte) i});
                    answers.put(" " + (1000 + i) + " k" + i + " " + codec + " " + i, producer.send(record));
                }
                for (var a : answers.entrySet()) sent.add(a.getValue().get().partition() + "@" + a.getValue().get().offset() + a.getKey());
            }
            // Each new member gets only the records after the commit of the one before.
            try (var consumer = consumer(brokers, "group.id", "billing")) {
                consumer.subscribe(List.of("orders"));
                var got = new TreeSet<String>();
                poll(consumer, () -> got.size() >= sent.size(), r -> got.add(r.partition() + "@" + r.offset() + " " + r.timestamp() + " "
                    + r.key() + " " + r.value() + " " + r.headers().lastHeader("h").value()[0]));
                equal(sent, got);
                consumer.commitSync();
            }
        }
    }

    public static void adminSeesTopics(String brokers) throws Exception {
        var partition = new TopicPartition("seen", 0);
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, "seen");
        Uuid id = create(brokers, new NewTopic("seen", 1, (short) 3).configs(Map.of("retention.ms", "-1", "flush.ms", "5")));
        try (var admin = admin(brokers); var producer = producer(brokers)) {
            var byId = TopicCollection.ofTopicIds(List.of(id));
            var topic = admin.describeTopics(byId).allTopicIds().get().get(id);
            equal("seen", topic.name());

            admin.incrementalAlterConfigs(Map.of(resource, List.of(
                new AlterConfigOp(new ConfigEntry("segment.ms", "60000"), AlterConfigOp.OpType.SET),
                new AlterConfigOp(new ConfigEntry("flush.ms", ""), AlterConfigOp.OpType.DELETE)))).all().get();
            equal(List.of("retention.ms=-1", "segment.ms=60000"), admin.describeConfigs(List.of(resource)).all().get().get(resource).entries()
                .stream().filter(e -> e.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG).map(e -> e.name() + "=" + e.value()).sorted().toList());

            for (int i = 0; i < 3; i++) producer.send(new ProducerRecord<>("seen", "x".repeat(1000))).get();
            equal(List.of(2), admin.describeProducers(List.of(partition)).partitionResult(partition).get().activeProducers()
                .stream().map(ProducerState::lastSequence).toList());
            int leader = topic.partitions().get(0).leader().id();
            var dir = admin.describeLogDirs(List.of(leader)).allDescriptions().get().get(leader).values().iterator().next();
            equal(true, dir.replicaInfos().get(partition).size() >= 3000);

            admin.deleteTopics(byId).all().get();
            refused(UnknownTopicIdException.class, () -> admin.deleteTopics(byId).all().get());
        }
    }

    public static void adminSeesCluster(String brokers) throws Exception {
        create(brokers, new NewTopic("idle", 1, (short) 3));
        try (var admin = admin(brokers)) {
            equal(3, admin.describeCluster().nodes().get().size());
            var broker = new ConfigResource(ConfigResource.Type.BROKER, "2");
            equal("1", admin.describeConfigs(List.of(broker)).all().get().get(broker).get("num.partitions").value());
            equal(true, admin.describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("metadata.version"));

            admin.alterConsumerGroupOffsets("typed", Map.of(new TopicPartition("idle", 0), new OffsetAndMetadata(0))).all().get();
            for (var type : List.of(GroupType.CLASSIC, GroupType.CONSUMER)) {
                var groups = admin.listGroups(new ListGroupsOptions().withTypes(Set.of(type))).all().get();
                equal(type == GroupType.CLASSIC, groups.stream().anyMatch(g -> g.groupId().equals("typed")));
            }

            equal(Map.of(), admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get());
            equal(Map.of(), admin.listPartitionReassignments().reassignments().get());
            equal(0, admin.listTransactions().all().get().size());
            refused(SecurityDisabledException.class, () -> admin.describeAcls(AclBindingFilter.ANY).values().get());
        }
    }

    /** A refusal that the client retried would end in a timeout instead. */
    public static void refusalsAreClear(String brokers) {
        try (var producer = producer(brokers, "transactional.id", "payments", "transaction.timeout.ms", "3600000")) {
            equal(true, refused(KafkaException.class, producer::initTransactions).contains("timeout is larger than the maximum"));
        }
        try (var consumer = consumer(brokers, "group.id", "odd", "group.protocol", "consumer", "group.remote.assignor", "sticky")) {
            consumer.subscribe(List.of("default"));
            String message = refused(UnsupportedAssignorException.class, () -> consumer.poll(Duration.ofMinutes(1)));
            equal(true, message.contains("want uniform or range"));
        }
        try (var consumer = consumer(brokers, "group.id", "odd", "group.protocol", "consumer")) {
            consumer.subscribe(new SubscriptionPattern("("));
            refused(InvalidRegularExpression.class, () -> consumer.poll(Duration.ofMinutes(1)));
        }
    }

    /** The members of a running group change to the consumer protocol one by one, and back. Each record arrives once. */
    public static void groupChangesItsProtocol(String brokers) throws Exception {
        create(brokers, new NewTopic("rolling", 4, (short) 3));
        var members = new ArrayDeque<KafkaConsumer<String, String>>();
        try (var producer = producer(brokers); var admin = admin(brokers)) {
            for (String step : "classic classic consumer pattern classic classic".split(" ")) {
                if (members.size() == 2) members.remove().close();
                members.add(member(brokers, step));
                var got = new ArrayList<String>();
                for (int i = 0; i < 4; i++) producer.send(new ProducerRecord<>("rolling", i, null, "" + i)).get();
                Callable<Boolean> shared = () -> got.size() >= 4 && members.stream().allMatch(m -> m.assignment().size() == 4 / members.size());
                for (var end = Instant.now().plusSeconds(60); !shared.call() && Instant.now().isBefore(end); ) {
                    for (var m : members) m.poll(Duration.ofMillis(50)).forEach(r -> got.add(r.value()));
                }
                equal(true, shared.call());
                equal(List.of("0", "1", "2", "3"), got.stream().sorted().toList());

                var group = admin.describeConsumerGroups(List.of("rolling")).all().get().get("rolling");
                long upgraded = group.members().stream().filter(m -> m.upgraded().orElse(false)).count();
                equal(members.size(), group.members().size());
                equal(upgraded > 0 ? GroupType.CONSUMER : GroupType.CLASSIC, group.type());
                equal(true, upgraded > 0 || step.equals("classic"));
            }
        } finally {
            members.forEach(KafkaConsumer::close);
        }
    }

    /** A member commits by itself when it gives up a partition, and when it is closed. */
    static KafkaConsumer<String, String> member(String brokers, String kind) {
        var member = kind.equals("classic")
            ? consumer(brokers, "group.id", "rolling", "heartbeat.interval.ms", "200")
            : consumer(brokers, "group.id", "rolling", "group.protocol", "consumer");
        if (kind.equals("pattern")) member.subscribe(new SubscriptionPattern("roll.*"));
        else member.subscribe(List.of("rolling"));
        return member;
    }

    /** The second run has no local state, so it can only count on from the changelog. */
    public static void streamsRestoresItsStore(String brokers) throws Exception {
        create(brokers, new NewTopic("words", 2, (short) 3));
        create(brokers, new NewTopic("counts", 1, (short) 3));
        var builder = new StreamsBuilder();
        builder.<String, String>stream("words").groupBy((key, word) -> word).count().toStream().mapValues(n -> n.toString()).to("counts");
        var topology = builder.build();
        var counts = new HashMap<String, String>();
        try (var producer = producer(brokers); var consumer = consumer(brokers)) {
            consumer.assign(List.of(new TopicPartition("counts", 0)));
            for (int run = 1; run <= 2; run++) {
                for (String word : "ebb flood ebb".split(" ")) producer.send(new ProducerRecord<>("words", word)).get();
                var streams = new KafkaStreams(topology, config(brokers, "application.id", "count", "state.dir", stateDir + "/" + run,
                    "default.key.serde", Serdes.StringSerde.class.getName(), "default.value.serde", Serdes.StringSerde.class.getName(),
                    "processing.guarantee", "at_least_once", "commit.interval.ms", "100", "heartbeat.interval.ms", "200"));
                var want = Map.of("ebb", "" + 2 * run, "flood", "" + run);
                try {
                    streams.start();
                    poll(consumer, () -> counts.equals(want), r -> counts.put(r.key(), r.value()));
                } finally {
                    streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
                }
                equal(want, counts);
                equal(KafkaStreams.State.NOT_RUNNING, streams.state());
            }
        }
    }

    public static void follow(String brokers, String topic) {
        if (follower != null) follower.close();
        follower = consumer(brokers);
        follower.assign(List.of(new TopicPartition(topic, 0)));
    }

    /** readUpTo returns the follower's next records, up to that offset. */
    public static String readUpTo(String offset) throws Exception {
        var got = new StringJoiner(" ");
        poll(follower, () -> got.toString().contains(offset + "="), r -> got.add(r.offset() + "=" + r.value()));
        return got.toString();
    }

    /** poll gives up after a minute. The caller then finds that records are missing. */
    static void poll(KafkaConsumer<String, String> consumer, Callable<Boolean> done,
            java.util.function.Consumer<ConsumerRecord<String, String>> each) throws Exception {
        for (var end = Instant.now().plusSeconds(60); !done.call() && Instant.now().isBefore(end); ) {
            consumer.poll(Duration.ofMillis(100)).forEach(each);
        }
    }

    static Properties config(String brokers, String... pairs) {
        var config = new Properties();
        config.putAll(Map.of("bootstrap.servers", brokers, "auto.offset.reset", "earliest", "fetch.max.wait.ms", "100"));
        for (int i = 0; i < pairs.length; i += 2) config.put(pairs[i], pairs[i + 1]);
        return config;
    }

    static Admin admin(String brokers) {
        return Admin.create(config(brokers));
    }

    static KafkaProducer<String, String> producer(String brokers, String... pairs) {
        return new KafkaProducer<>(config(brokers, pairs), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String brokers, String... pairs) {
        return new KafkaConsumer<>(config(brokers, pairs), new StringDeserializer(), new StringDeserializer());
    }

    static Uuid create(String brokers, NewTopic topic) throws Exception {
        try (var admin = admin(brokers)) {
            return admin.createTopics(List.of(topic)).topicId(topic.name()).get();
        }
    }

    static void equal(Object want, Object got) {
        if (!want.equals(got)) throw new AssertionError("got " + got + ", want " + want);
    }

    interface Call {
        void run() throws Exception;
    }

    /** refused returns the message of the exception that the call must end in. */
    static String refused(Class<? extends Exception> want, Call call) {
        try {
            call.run();
        } catch (Exception e) {
            for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                if (want.isInstance(cause)) return cause.getMessage();
            }
            throw new AssertionError("got " + e + ", want " + want, e);
        }
        throw new AssertionError("got no exception, want " + want);
    }
}
