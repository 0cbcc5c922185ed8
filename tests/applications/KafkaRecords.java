// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends numbers to six partitions with three replicas each. */
public class KafkaRecords extends Records {
    private static final String TOPIC = "numbers";
    private static final int PARTITIONS = 6;

    private final Admin admin = Admin.create(settings());
    private final KafkaProducer<String, String> producer =
        new KafkaProducer<>(settings(), new StringSerializer(), new StringSerializer());
    private int topics;

    private static Properties settings() {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", "127.0.0.1:9091,127.0.0.1:9092,127.0.0.1:9093");
        settings.put("acks", "all");
        settings.put("default.api.timeout.ms", "120000");
        settings.put("delivery.timeout.ms", "400000");
        settings.put("max.block.ms", "400000");
        settings.put("enable.metrics.push", "false");
        return settings;
    }

    private void createTopic(String name, int partitions) throws Exception {
        await("three brokers are registered", () -> admin.describeCluster().nodes().get().size() == 3);
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 3))).all().get();
        topics++;
    }

    @Override
    void write(int number) throws Exception {
        producer.send(new ProducerRecord<>(TOPIC, number % PARTITIONS, null, "" + number)).get();
    }

    private BitSet readAll() throws Exception {
        BitSet found = new BitSet();
        List<TopicPartition> all = new ArrayList<>();
        for (int i = 0; i < PARTITIONS; i++) {
            all.add(new TopicPartition(TOPIC, i));
        }
        try (KafkaConsumer<String, String> consumer =
                 new KafkaConsumer<>(settings(), new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(all);
            consumer.seekToBeginning(all);
            Map<TopicPartition, Long> ends = consumer.endOffsets(all);
            await("all partitions are read", () -> {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    int number = Integer.parseInt(record.value());
                    if (found.get(number)) {
                        throw new IllegalStateException("record " + number + " is there twice");
                    }
                    found.set(number);
                }
                return all.stream().allMatch(partition -> consumer.position(partition) >= ends.get(partition));
            });
        }
        return found;
    }

    @Override
    void verify(int count) throws Exception {
        String probe = "probe" + count;
        createTopic(probe, 1);
        producer.send(new ProducerRecord<>(probe, "x")).get();
        await("all topics are known", () -> admin.listTopics().names().get().size() == topics);
        requireAll(readAll(), count);
    }

    public static void main(String[] arguments) throws Exception {
        KafkaRecords job = new KafkaRecords();
        job.createTopic(TOPIC, PARTITIONS);
        job.run(0);
    }
}
