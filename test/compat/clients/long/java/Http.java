package suites;

import static suites.Check.*;

import com.rabbitmq.client.*;
import com.rabbitmq.http.client.Client;
import com.rabbitmq.http.client.ClientParameters;
import com.rabbitmq.http.client.domain.*;
import java.util.List;
import java.util.Map;

/** RabbitMQ's client for the HTTP API watches and disconnects its client for AMQP 0-9-1. */
public class Http {
    public static void main(String[] args) throws Exception {
        var api = new Client(new ClientParameters().url("http://127.0.0.1:" + System.getenv("HTTP_PORT") + "/api/").username("guest").password("guest"));
        scenario("definitions", () -> {
            api.createVhost("hop");
            api.createUser("app", "secret".toCharArray(), List.of("management"));
            api.updatePermissions("hop", "app", new UserPermissions(".*", ".*", ".*"));
            api.declareQueue("hop", "jobs", new QueueInfo(true, false, false, Map.of("x-queue-type", "quorum")));
            api.declareExchange("hop", "jobs", new ExchangeInfo("fanout", true, false));
            api.bindQueue("hop", "jobs", "jobs", "");
            api.declarePolicy("hop", "short", new PolicyInfo("^jobs$", 1, "queues", Map.of("max-length", 1000)));
            api.limitMaxNumberOfQueues("hop", 9);
            equal(api.getVhostLimits("hop").getMaxQueues(), 9);
            equal(api.getQueueBindings("hop", "jobs").size(), 2);
            equal(api.getDefinitions().getUsers().stream().anyMatch(user -> user.getName().equals("app")), true);
            eventually(() -> api.getQueue("hop", "jobs").getPolicy(), "short");
        });
        var factory = new ConnectionFactory();
        factory.setUri("amqp://app:secret@127.0.0.1:" + System.getenv("AMQP_PORT") + "/hop");
        factory.setNetworkRecoveryInterval(500);
        Connection connection = factory.newConnection();
        Channel channel = connection.createChannel();
        scenario("confirms, prefetch and statistics", () -> {
            channel.confirmSelect();
            channel.basicQos(10);
            channel.basicConsume("jobs", false, (tag, m) -> inbox("jobs").add(m.getEnvelope().isRedeliver()), tag -> {});
            for (int i = 0; i < 100; i++) {
                channel.basicPublish("jobs", "", MessageProperties.PERSISTENT_BASIC, new byte[200_000]);
            }
            channel.waitForConfirmsOrDie();
            eventually(() -> api.getQueue("hop", "jobs").getMessagesReady(), 90L);
            eventually(() -> api.getConsumers("hop").size(), 1);
            eventually(() -> api.getChannels().stream().anyMatch(c -> c.getMessagesUnacknowledged() == 10), true);
            equal(api.getNodes().get(0).getName(), api.getOverview().getNode());
            equal(api.getQueues("hop", new QueryParameters().pagination().pageSize(5).query()).getTotalCount(), 1);
            equal(api.getVhosts().size() > 1 && api.getExchanges().size() > 1, true);
        });
        scenario("automatic recovery", () -> {
            String own = channel.queueDeclare().getQueue();
            channel.queueBind(own, "amq.direct", "own");
            channel.basicConsume(own, true, (tag, m) -> inbox("own").add(new String(m.getBody())), tag -> {});
            eventually(() -> inbox("jobs").size(), 10);
            inbox("jobs").clear();
            api.getConnections().stream().filter(c -> "app".equals(c.getUser())).forEach(c -> api.closeConnection(c.getName()));
            equal(next("jobs"), true);
            equal(api.publish("hop", "amq.direct", "own", new OutboundMessage().payload("back")), true);
            equal(next("own"), "back");
        });
        exit();
    }
}
