import jakarta.jms.*;
import java.net.HttpURLConnection;
import java.net.URI;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsSendTimedOutException;
import org.apache.qpid.jms.JmsTopic;
import org.apache.qpid.jms.JmsTransactionInDoubtException;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/** What applications do with Qpid JMS, alone and under Spring JMS and pooled-jms. jms.sh runs it. */
public class Scenarios {
    static final String NODE = "amqp://127.0.0.1:" + System.getenv("AMQP_PORT");
    static final long TIMEOUT = 60_000; // ms, for one step
    static final ConnectionFactory FACTORY = new JmsConnectionFactory("guest", "guest", NODE + "?jms.requestTimeout=" + TIMEOUT);

    // Each scenario gets its own name, destinations and context.
    static String name;
    static Queue queue, output;
    static Topic topic;
    static JMSContext jms;

    interface Step {
        void run() throws Exception;
    }

    public static void main(String[] arguments) {
        run("transactions", Scenarios::transactions);
        run("refusedCommit", Scenarios::refusedCommit);
        run("prefetch", Scenarios::prefetch);
        run("groups", Scenarios::groups);
        run("selectors", Scenarios::selectors);
        run("durable", Scenarios::durable);
        run("noLocal", Scenarios::noLocal);
        run("shared", Scenarios::shared);
        run("sharedDurable", Scenarios::sharedDurable);
        run("permissions", Scenarios::permissions);
        run("expiryAndDelay", Scenarios::expiryAndDelay);
        run("springTemplate", Scenarios::springTemplate);
        run("springListener", Scenarios::springListener);
        run("pool", Scenarios::pool);
        run("alarm", Scenarios::alarm);
        run("failover", Scenarios::failover);
        System.out.println("done");
        System.exit(0);
    }

    static void run(String scenario, Step step) {
        name = scenario;
        queue = new JmsQueue(name);
        output = new JmsQueue(name + ".output");
        topic = new JmsTopic(name);
        try (var context = FACTORY.createContext()) {
            jms = context;
            step.run();
            System.out.println("ok " + name);
        } catch (Exception | AssertionError e) {
            e.printStackTrace();
            System.out.println("not ok " + name + ": " + e);
        }
    }

    static void same(Object got, Object want) {
        if (!Objects.equals(got, want)) throw new AssertionError("got " + got + ", want " + want);
    }

    static void fails(String reason, Step step) throws Exception {
        try {
            step.run();
        } catch (JMSException | JMSRuntimeException e) {
            if (e.toString().contains(reason)) return;
            throw e;
        }
        throw new AssertionError("no " + reason);
    }

    /** Each body is also the message's property "text". */
    static void send(JMSContext context, Destination to, String... bodies) {
        for (var body : bodies) context.createProducer().setProperty("text", body).send(to, body);
    }

    static String next(JMSConsumer consumer) {
        return Objects.requireNonNull(consumer.receiveBody(String.class, TIMEOUT), "no message");
    }

    /** Checks that the consumer gets exactly these messages. */
    static JMSConsumer gets(JMSConsumer consumer, String... bodies) {
        for (var body : bodies) same(next(consumer), body);
        same(consumer.receiveBodyNoWait(String.class), null);
        return consumer;
    }

    static void put(String path, String json) throws Exception {
        var http = (HttpURLConnection) URI.create("http://127.0.0.1:" + System.getenv("HTTP_PORT") + "/api/" + path).toURL().openConnection();
        http.setRequestMethod("PUT");
        http.setRequestProperty("Authorization", "Basic " + Base64.getEncoder().encodeToString("guest:guest".getBytes()));
        http.setRequestProperty("Content-Type", "application/json");
        http.setRequestProperty("Accept", "application/json");
        http.setDoOutput(true);
        http.getOutputStream().write(json.replace('\'', '"').getBytes());
        same(http.getResponseCode() / 100, 2);
    }

    static void transactions() throws Exception {
        send(jms, queue, "a");
        var results = jms.createConsumer(output);
        try (var tx = FACTORY.createContext(Session.SESSION_TRANSACTED)) {
            var input = tx.createConsumer(queue);
            send(tx, output, next(input));
            tx.rollback();
            same(input.receive(TIMEOUT).getIntProperty("JMSXDeliveryCount"), 2);
            send(tx, output, "b", "c");
            gets(results);
            tx.commit();
        }
        gets(results, "b", "c");
        gets(jms.createConsumer(queue));
    }

    static void refusedCommit() throws Exception {
        put("queues/%2F/" + name + ".output", "{'durable':true,'arguments':{'x-max-length':1,'x-overflow':'reject-publish'}}");
        send(jms, queue, "a");
        try (var tx = FACTORY.createContext(Session.SESSION_TRANSACTED)) {
            var input = tx.createConsumer(queue);
            send(tx, output, next(input), "b", "c");
            fails("TransactionRolledBack", tx::commit);
            send(tx, output, next(input));
            tx.commit();
        }
        gets(jms.createConsumer(output), "a");
        gets(jms.createConsumer(queue));
    }

    /** More connections prefetch the last message than its delivery limit allows. Only one that is seen counts. */
    static void prefetch() throws Exception {
        for (int i = 0; i <= 24; i++) send(jms, queue, "m" + i);
        for (int i = 0; i <= 24; i++) {
            try (var once = FACTORY.createContext(Session.CLIENT_ACKNOWLEDGE)) {
                var m = once.createConsumer(queue).receive(TIMEOUT);
                same(m.getBody(String.class) + m.getJMSRedelivered(), "m" + i + false);
                if (i < 24) m.acknowledge();
            }
        }
        same(jms.createConsumer(queue).receive(TIMEOUT).getJMSRedelivered(), true);
    }

    static void groups() {
        try (var tx = FACTORY.createContext(Session.SESSION_TRANSACTED)) {
            var producer = jms.createProducer().setProperty("JMSXGroupID", "g").send(queue, "a");
            var holder = gets(tx.createConsumer(queue), "a");
            var other = gets(jms.createConsumer(queue));
            producer.send(queue, "b").send(queue, "c");
            gets(other);
            gets(holder, "b", "c").close();
            tx.commit();
            producer.send(queue, "d");
            gets(other, "d");
        }
    }

    static void selectors() throws Exception {
        var m = jms.createTextMessage("wanted");
        m.setJMSCorrelationID("order-7");
        m.setJMSType("invoice");
        m.setStringProperty("JMSXGroupID", "g");
        m.setStringProperty("text", "50% off");
        m.setShortProperty("n", (short) 12345);
        send(jms, queue, "other");
        jms.createProducer().setPriority(7).send(queue, m);
        for (var selector : List.of(
                "JMSMessageID = '" + m.getJMSMessageID() + "'", "JMSCorrelationID = 'order-7'", "JMSType = 'invoice'", "JMSPriority > 4",
                "JMSXGroupID = 'g'", "text LIKE '_0!%%' ESCAPE '!'", "text NOT LIKE 'o%'", "n=12345",
                "n > 0 AND JMSXDeliveryCount = 1 AND JMSExpiration = 0 AND JMSTimestamp = " + m.getJMSTimestamp())) {
            try (var browser = jms.createBrowser(queue, selector)) {
                List<?> found = Collections.list((java.util.Enumeration<?>) browser.getEnumeration());
                same(selector + found.size(), selector + 1);
                same(((TextMessage) found.get(0)).getText(), "wanted");
            }
        }
        fails("InvalidSelector", () -> jms.createConsumer(queue, "n ="));
        gets(jms.createConsumer(queue, "n IS NOT NULL"), "wanted");
        gets(jms.createConsumer(queue), "other");
    }

    static void durable() throws Exception {
        jms.setClientID(name);
        jms.createDurableConsumer(topic, "s", "", false).close();
        send(jms, topic, "a");
        gets(jms.createDurableConsumer(topic, "s"), "a").close(); // an empty selector is none, so nothing changes
        send(jms, topic, "goes with the old subscription");
        jms.createDurableConsumer(topic, "s", "text <> 'b'", false).close();
        send(jms, topic, "b", "c");
        fails("resource-locked", () -> jms.createSharedDurableConsumer(topic, "s"));
        gets(jms.createConsumer(new JmsQueue("jms.durable.durable.s")), "c").close(); // b was never stored
        jms.unsubscribe("s");
        fails("InvalidDestination", () -> jms.unsubscribe("s"));
    }

    static void noLocal() {
        jms.setClientID(name);
        jms.createDurableConsumer(topic, "s", null, true).close();
        send(jms, topic, "own");
        try (var other = FACTORY.createContext()) {
            send(other, topic, "foreign");
        }
        gets(jms.createDurableConsumer(topic, "s", null, true), "foreign");
    }

    static void shared() throws Exception {
        try (var other = FACTORY.createContext()) {
            var first = gets(other.createSharedConsumer(topic, "s"));
            fails("resource-locked", () -> jms.createSharedConsumer(topic, "s", "text = 'a'"));
            send(jms, topic, "a", "b");
            same(next(first), "a");
            var second = jms.createSharedConsumer(topic, "s");
            first.close();
            gets(second, "b").close();
        }
        send(jms, topic, "to nobody");
        gets(jms.createSharedConsumer(topic, "s"));
    }

    /** The name of a subscription without a client ID is global, and differs from the same name with one. */
    static void sharedDurable() throws Exception {
        try (var member = FACTORY.createContext(); var named = FACTORY.createContext()) {
            named.setClientID(name);
            named.createSharedDurableConsumer(topic, "s").close();
            jms.createSharedDurableConsumer(topic, "s").close();
            send(jms, topic, "a");
            var consumer = gets(member.createSharedDurableConsumer(topic, "s"), "a");
            fails("resource-locked", () -> jms.unsubscribe("s"));
            send(jms, topic, "b");
            gets(consumer, "b").close();
            jms.unsubscribe("s");
            fails("InvalidDestination", () -> jms.unsubscribe("s"));
            gets(named.createSharedDurableConsumer(topic, "s"), "a", "b");
        }
    }

    static void permissions() throws Exception {
        put("users/reader", "{'password':'reader','tags':''}");
        put("permissions/%2F/reader", "{'configure':'^$','write':'^jms','read':'^jms|^amq.topic$'}");
        jms.createSharedDurableConsumer(topic, "s").close();
        send(jms, topic, "a");
        try (var reader = FACTORY.createContext("reader", "reader")) {
            fails("JMSSecurity", () -> reader.createConsumer(queue));
            fails("JMSSecurity", () -> send(reader, topic, "b"));
            fails("unauthorized-access", reader::createTemporaryQueue);
            fails("JMSSecurity", () -> reader.unsubscribe("s"));
            gets(reader.createSharedDurableConsumer(topic, "s"), "a");
        }
    }

    static void expiryAndDelay() throws Exception {
        put("queues/%2F/" + name, "{'durable':true,'arguments':{'x-dead-letter-exchange':'','x-dead-letter-routing-key':'" + name + ".output'}}");
        var consumer = jms.createConsumer(output);
        jms.createProducer().setDeliveryDelay(3_600_000).send(output, "much later");
        jms.createProducer().setTimeToLive(20).send(queue, "expired");
        gets(consumer, "expired");
        jms.createProducer().setDeliveryDelay(50).send(output, "later");
        gets(consumer, "later");
    }

    /** The cache keeps a producer for each destination. */
    static void springTemplate() throws Exception {
        var cache = new CachingConnectionFactory(FACTORY);
        var template = new JmsTemplate(cache);
        template.setReceiveTimeout(TIMEOUT);
        var last = jms.createConsumer(new JmsTopic("price.299"));
        for (int i = 0; i < 300; i++) template.convertAndSend(new JmsTopic("price." + i), "p" + i);
        gets(last, "p299");
        jms.createConsumer(queue).setMessageListener(request -> {
            try {
                send(jms, request.getJMSReplyTo(), "pong");
            } catch (JMSException e) {
                throw new AssertionError(e);
            }
        });
        same(template.sendAndReceive(queue, Session::createMessage).getBody(String.class), "pong");
        cache.destroy();
    }

    /** Each message fails once, after its output was sent. */
    static void springListener() {
        var container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(FACTORY);
        container.setDestination(queue);
        container.setSessionTransacted(true);
        container.setConcurrentConsumers(3);
        container.setReceiveTimeout(100);
        container.setErrorHandler(expected -> {});
        container.setMessageListener((SessionAwareMessageListener<TextMessage>) (m, session) -> {
            try (var producer = session.createProducer(output)) {
                producer.send(session.createTextMessage(m.getText()));
            }
            if (!m.getJMSRedelivered()) throw new JMSException("the first attempt");
        });
        container.afterPropertiesSet();
        container.start();
        for (int i = 0; i < 20; i++) send(jms, queue, "m" + i);
        var results = jms.createConsumer(output);
        var seen = new HashSet<String>();
        while (seen.size() < 20) same(seen.add(next(results)), true);
        container.shutdown();
        gets(results);
        gets(jms.createConsumer(queue));
    }

    /** One connection has 100 sessions, and the pool rolls back what a borrower leaves open. */
    static void pool() {
        var pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(FACTORY);
        var borrowed = new ArrayList<JMSContext>();
        for (int i = 0; i < 100; i++) {
            borrowed.add(pool.createContext(Session.SESSION_TRANSACTED));
            send(borrowed.get(i), queue, "m" + i);
        }
        borrowed.get(99).commit();
        borrowed.forEach(JMSContext::close);
        try (var again = pool.createContext(Session.SESSION_TRANSACTED)) {
            again.commit();
        }
        pool.stop();
        gets(jms.createConsumer(queue), "m99");
    }

    /** A session whose producer is blocked still commits what it consumes. */
    static void alarm() throws Exception {
        send(jms, queue, "a");
        try (var connection = (org.apache.qpid.jms.JmsConnection) FACTORY.createConnection()) {
            connection.start();
            var session = connection.createSession(Session.SESSION_TRANSACTED);
            var producer = session.createProducer(output);
            System.out.println("do limit 1000000GB");
            try {
                connection.setSendTimeout(1000);
                fails(JmsSendTimedOutException.class.getName(), () -> {
                    for (long waited = 0; waited < TIMEOUT; waited += 20) {
                        producer.send(session.createMessage());
                        Thread.sleep(20);
                    }
                });
                connection.setSendTimeout(TIMEOUT);
                session.rollback();
                same(session.createConsumer(queue).receive(TIMEOUT).getBody(String.class), "a");
                session.commit();
            } finally {
                System.out.println("do limit 1MB");
            }
            producer.send(session.createTextMessage("b"));
            session.commit();
        }
        gets(jms.createConsumer(queue));
        gets(jms.createConsumer(output), "b");
    }

    /** Transactions move a subscription's messages to a queue while the node is killed. Each arrives exactly once. */
    static void failover() throws Exception {
        final int count = 200;
        var killed = new CountDownLatch(1);
        jms.setExceptionListener(e -> killed.countDown());
        jms.start();
        var factory = new JmsConnectionFactory("guest", "guest", "failover:(" + NODE + ")?jms.clientID=f&failover.maxReconnectDelay=200");
        try (var tx = factory.createContext(Session.SESSION_TRANSACTED); var plain = tx.createContext(Session.AUTO_ACKNOWLEDGE)) {
            send(jms, queue, "in hand");
            same(next(FACTORY.createContext(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue)), "in hand");
            var input = tx.createDurableConsumer(topic, "s", "text LIKE 'm%'", false);
            for (int i = 0; i < count; i++) send(tx, topic, "m" + i, "unwanted");
            tx.commit();
            for (int step = 0; ; step++) {
                var body = step < count ? next(input) : input.receiveBodyNoWait(String.class);
                if (body == null) break;
                send(tx, output, body);
                if (step == 20) System.out.println("do kill");
                if (step == 100) same(killed.await(TIMEOUT, TimeUnit.MILLISECONDS), true);
                try {
                    tx.commit();
                } catch (JMSRuntimeException e) {
                    // The input comes again, unless the commit was stored just before the kill.
                    if (!(e instanceof TransactionRolledBackRuntimeException || e.getCause() instanceof JmsTransactionInDoubtException)) throw e;
                }
            }
            var results = plain.createConsumer(output);
            var seen = new HashSet<String>();
            while (seen.size() < count) same(seen.add(next(results)), true);
            gets(results);
            same(plain.createConsumer(queue).receive(TIMEOUT).getJMSRedelivered(), true);
            tx.commit();
            input.close();
            plain.unsubscribe("s");
        }
    }
}
