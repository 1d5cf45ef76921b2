package suites;

import static suites.Check.*;

import com.rabbitmq.stream.*;
import com.rabbitmq.stream.compression.Compression;
import java.util.HashSet;

/** RabbitMQ's client for the stream protocol. */
public class Streams {
    static void send(Producer producer, int count) throws Exception {
        for (long i = 0; i < count; i++) {
            var m = producer.messageBuilder().publishingId(i).properties().messageId(i).messageBuilder().addData(new byte[100]).build();
            producer.send(m, status -> inbox("confirms").add(status.isConfirmed()));
        }
        for (int i = 0; i < count; i++) {
            equal(next("confirms"), true);
        }
        producer.close();
    }

    static Consumer read(ConsumerBuilder builder, String inbox) {
        return builder.offset(OffsetSpecification.first()).messageHandler((context, m) -> inbox(inbox).add(m.getProperties().getMessageIdAsLong())).build();
    }

    static void expect(String inbox, long from, long to) throws Exception {
        for (long i = from; i < to; i++) {
            equal(next(inbox), i);
        }
    }

    public static void main(String[] args) {
        var address = new Address("127.0.0.1", Integer.parseInt(System.getenv("STREAM_PORT")));
        var environment = Environment.builder().host(address.host()).port(address.port()).build();
        scenario("deduplication and stored offsets", () -> {
            environment.streamCreator().stream("once").create();
            send(environment.producerBuilder().stream("once").name("producer").build(), 500);
            send(environment.producerBuilder().stream("once").name("producer").build(), 1000);
            var first = read(environment.consumerBuilder().stream("once").name("reader").manualTrackingStrategy().builder(), "first");
            expect("first", 0, 1000);
            first.store(99);
            first.close();
            read(environment.consumerBuilder().stream("once").name("reader"), "second");
            expect("second", 100, 1000);
            equal(environment.queryStreamStats("once").firstOffset(), 0L);
        });
        scenario("compressed batches", () -> {
            environment.streamCreator().stream("compressed").create();
            send(environment.producerBuilder().stream("compressed").subEntrySize(20).compression(Compression.GZIP).build(), 2000);
            read(environment.consumerBuilder().stream("compressed"), "compressed");
            expect("compressed", 0, 2000);
        });
        scenario("a super stream with single active consumers", () -> {
            environment.streamCreator().name("super").superStream().partitions(3).creator().create();
            for (int i = 0; i < 2; i++) {
                read(environment.consumerBuilder().superStream("super").name("group").singleActiveConsumer(), "super");
            }
            send(environment.producerBuilder().superStream("super").routing(m -> "" + m.getPublishingId()).producerBuilder().build(), 900);
            var seen = new HashSet<Object>();
            while (seen.size() < 900) {
                seen.add(next("super"));
            }
        });
        exit();
    }
}
