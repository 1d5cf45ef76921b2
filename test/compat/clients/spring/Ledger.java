package suites;

import org.springframework.amqp.AmqpException;
import org.springframework.amqp.core.*;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;

/** Sends and receives numbered messages for ever, with Spring's own recovery. test/compat/frameworks reads what it prints. */
@EnableAutoConfiguration
public class Ledger {
    @Bean
    Queue queue() {
        return QueueBuilder.durable("ledger").quorum().build();
    }

    @RabbitListener(queues = "ledger", concurrency = "2")
    void receive(String number) {
        System.out.println("received " + number);
    }

    public static void main(String[] args) throws InterruptedException {
        var context = new SpringApplicationBuilder(Ledger.class).properties("spring.rabbitmq.publisher-confirm-type=correlated").run();
        var template = context.getBean(RabbitTemplate.class);
        for (int i = 0; ; i++) {
            var sent = new CorrelationData(Integer.toString(i));
            sent.getFuture().thenAccept(confirm -> System.out.println((confirm.ack() ? "confirmed " : "nacked ") + sent.getId()));
            System.out.println("sent " + i);
            try {
                template.convertAndSend("", "ledger", sent.getId(), sent);
            } catch (AmqpException e) {
                System.out.println(e);
            }
            Thread.sleep(10);
        }
    }
}
