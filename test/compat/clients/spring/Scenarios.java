package suites;

import static suites.Check.*;

import java.util.HashSet;
import java.util.List;
import java.util.function.Consumer;
import org.springframework.amqp.core.*;
import org.springframework.amqp.rabbit.AsyncRabbitTemplate;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.connection.*;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.*;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;

/** What applications do with Spring Boot and Spring AMQP. */
@EnableAutoConfiguration
public class Scenarios {
    static AmqpAdmin admin;
    static RabbitTemplate template;
    static CachingConnectionFactory plain; // without confirms, which exclude transactions

    @Bean
    Declarables topology() {
        TopicExchange events = new TopicExchange("events");
        Queue work = quorum("work").build();
        return new Declarables(events, work, BindingBuilder.bind(work).to(events).with("order.*"),
            quorum("requests").build(), quorum("dead").build(), deadLetters("failing", "dead").build());
    }

    static QueueBuilder quorum(String name) {
        return QueueBuilder.durable(name).quorum();
    }

    static QueueBuilder deadLetters(String from, String to) {
        return quorum(from).deadLetterExchange("").deadLetterRoutingKey(to);
    }

    @RabbitListener(queues = "work", concurrency = "4")
    void work(String order) {
        inbox("work").add(order);
    }

    @RabbitListener(queues = "requests")
    String answer(String request) {
        return request.toUpperCase();
    }

    @RabbitListener(queues = "failing")
    void fail(String order) {
        inbox("failing").add(order);
        throw new IllegalStateException("always");
    }

    public static void main(String[] args) {
        var context = new SpringApplicationBuilder(Scenarios.class).properties(
            "logging.level.root=error",
            "spring.rabbitmq.publisher-confirm-type=correlated",
            "spring.rabbitmq.publisher-returns=true",
            "spring.rabbitmq.template.reply-timeout=60s",
            "spring.rabbitmq.template.receive-timeout=60s",
            "spring.rabbitmq.listener.simple.retry.enabled=true",
            "spring.rabbitmq.listener.simple.retry.max-retries=2",
            "spring.rabbitmq.listener.simple.retry.initial-interval=10ms").run();
        admin = context.getBean(AmqpAdmin.class);
        template = context.getBean(RabbitTemplate.class);
        plain = new CachingConnectionFactory("127.0.0.1", Integer.parseInt(System.getenv("AMQP_PORT")));

        scenario("concurrent listeners", Scenarios::concurrentListeners);
        scenario("confirms, returns and nacks", Scenarios::confirms);
        scenario("request and reply", Scenarios::requestAndReply);
        scenario("retries, then a dead letter", Scenarios::retries);
        scenario("the delivery limit ends a loop", Scenarios::deliveryLimit);
        scenario("retries through a queue with a TTL", Scenarios::waitingQueue);
        scenario("a transacted listener", Scenarios::transactions);
        scenario("batches", Scenarios::batches);
        scenario("a deleted queue is declared again", Scenarios::redeclaration);
        exit();
    }

    static void listen(AbstractMessageListenerContainer container, QueueBuilder queue, Consumer<Message> listener) {
        container.setQueueNames(admin.declareQueue(queue.build()));
        container.setMessageListener(listener::accept);
        container.start();
    }

    static CorrelationData send(String exchange, String key, String body) throws Exception {
        var sent = new CorrelationData();
        template.convertAndSend(exchange, key, body, sent);
        await(sent.getFuture());
        return sent;
    }

    static boolean confirmed(CorrelationData sent) throws Exception {
        return await(sent.getFuture()).ack();
    }

    static Object nextDeathReason() {
        return template.receive("dead").getMessageProperties().getXDeathHeader().get(0).get("reason");
    }

    static void concurrentListeners() throws Exception {
        var orders = new HashSet<Object>();
        for (int i = 0; i < 200; i++) {
            orders.add("order " + i);
            equal(confirmed(send("events", "order.placed", "order " + i)), true);
        }
        while (!orders.isEmpty()) {
            equal(orders.remove(next("work")), true);
        }
    }

    static void confirms() throws Exception {
        equal(send("events", "nowhere", "x").getReturned().getReplyText(), "NO_ROUTE");
        admin.declareQueue(QueueBuilder.durable("full").maxLength(1).overflow(QueueBuilder.Overflow.rejectPublish).build());
        equal(confirmed(send("", "full", "first")), true);
        equal(confirmed(send("", "full", "second")), false);
        equal(confirmed(send("missing", "", "x")), false);
    }

    static void requestAndReply() throws Exception {
        equal(template.convertSendAndReceive("requests", "direct"), "DIRECT");
        var temporary = new RabbitTemplate(plain);
        temporary.setUseTemporaryReplyQueues(true);
        temporary.setReplyTimeout(1000 * TIMEOUT_SECONDS);
        equal(temporary.convertSendAndReceive("requests", "temporary"), "TEMPORARY");
        var async = new AsyncRabbitTemplate(new RabbitTemplate(plain));
        async.start();
        equal(await(async.convertSendAndReceive("requests", "async")), "ASYNC");
    }

    static void retries() throws Exception {
        send("", "failing", "x");
        equal(nextDeathReason(), "rejected");
        equal(inbox("failing").size(), 3);
    }

    static void deliveryLimit() throws Exception {
        listen(new DirectMessageListenerContainer(plain), deadLetters("poison", "dead"), m -> {
            inbox("poison").add(m);
            throw new IllegalStateException("always");
        });
        send("", "poison", "x");
        equal(nextDeathReason(), "delivery_limit");
        equal(inbox("poison").size(), 21);
    }

    static void waitingQueue() throws Exception {
        admin.declareQueue(deadLetters("waiting", "attempts").ttl(20).build());
        var container = new DirectMessageListenerContainer(plain);
        container.setDefaultRequeueRejected(false);
        listen(container, deadLetters("attempts", "waiting"), m -> {
            long retries = m.getMessageProperties().getRetryCount();
            inbox("attempts").add(retries);
            if (retries < 2) {
                throw new IllegalStateException("later");
            }
        });
        send("", "attempts", "x");
        equal(List.of(next("attempts"), next("attempts"), next("attempts")), List.of(0L, 1L, 2L));
    }

    // Each first delivery publishes and then fails, so only the output of the second may arrive.
    static void transactions() throws Exception {
        admin.declareQueue(quorum("output").build());
        var transacted = new RabbitTemplate(plain);
        transacted.setChannelTransacted(true);
        var container = new SimpleMessageListenerContainer(plain);
        container.setChannelTransacted(true);
        container.setConcurrentConsumers(4);
        listen(container, quorum("input"), m -> {
            boolean again = m.getMessageProperties().isRedelivered();
            transacted.convertAndSend("output", again ? new String(m.getBody()) : "rolled back");
            if (!again) {
                throw new IllegalStateException("once");
            }
        });
        var inputs = new HashSet<Object>();
        for (int i = 0; i < 20; i++) {
            inputs.add("input " + i);
            transacted.convertAndSend("input", "input " + i);
        }
        eventually(() -> admin.getQueueInfo("output").getMessageCount() >= inputs.size(), true);
        while (!inputs.isEmpty()) {
            equal(inputs.remove(transacted.receiveAndConvert("output")), true);
        }
        container.stop();
        equal(transacted.receive("input"), null);
        equal(transacted.receive("output"), null);
    }

    static void batches() throws Exception {
        var container = new SimpleMessageListenerContainer(plain);
        container.setQueueNames(admin.declareQueue(quorum("batches").build()));
        container.setConsumerBatchEnabled(true);
        container.setBatchSize(10);
        container.setPrefetchCount(10);
        container.setReceiveTimeout(1000 * TIMEOUT_SECONDS);
        container.setMessageListener((BatchMessageListener) batch -> inbox("batches").add(batch.size()));
        container.start();
        for (int i = 0; i < 20; i++) {
            send("", "batches", "x");
        }
        equal(List.of(next("batches"), next("batches")), List.of(10, 10));
    }

    static void redeclaration() throws Exception {
        admin.deleteQueue("work");
        eventually(() -> send("events", "order.placed", "again").getReturned(), null);
        equal(next("work"), "again");
    }
}
