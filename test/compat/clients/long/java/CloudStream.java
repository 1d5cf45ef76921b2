package suites;

import static suites.Check.*;

import java.util.HashMap;
import java.util.function.Consumer;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;

/** Spring Cloud Stream, with the bindings of application.yaml. */
@EnableAutoConfiguration
public class CloudStream {
    @Bean
    Consumer<Message<String>> partitioned() {
        return inbox("partitioned")::add;
    }

    @Bean
    Consumer<String> anonymous() {
        return inbox("anonymous")::add;
    }

    @Bean
    Consumer<String> failing() {
        return payment -> {
            inbox("failing").add(payment);
            throw new IllegalStateException("declined");
        };
    }

    public static void main(String[] args) {
        var context = new SpringApplicationBuilder(CloudStream.class).run();
        var bridge = context.getBean(StreamBridge.class);
        scenario("partitions keep the order of a key", () -> {
            for (int i = 0; i < 300; i++) {
                bridge.send("orders", MessageBuilder.withPayload("" + i / 6).setHeader("customer", i % 6).build());
            }
            var queues = new HashMap<Integer, Object>();
            var counts = new HashMap<Integer, Integer>();
            for (int i = 0; i < 300; i++) {
                var m = (Message<?>) next("partitioned");
                int customer = m.getHeaders().get("customer", Integer.class);
                Object queue = m.getHeaders().get("amqp_consumerQueue");
                equal(queue, queues.computeIfAbsent(customer, c -> queue));
                equal(m.getPayload(), "" + (counts.merge(customer, 1, Integer::sum) - 1));
            }
            equal(queues.values().stream().distinct().count(), 3L);
        });
        scenario("a group dead-letters what an anonymous consumer takes", () -> {
            bridge.send("payments", "payment 1");
            equal(next("anonymous"), "payment 1");
            var dead = context.getBean(RabbitTemplate.class).receive("payments.bank.dlq", 1000 * TIMEOUT_SECONDS);
            equal(dead.getMessageProperties().getHeader("x-original-exchange"), "payments");
            equal(inbox("failing").size() > 1, true);
        });
        exit();
    }
}
