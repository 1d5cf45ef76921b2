package suites;

import java.util.Map;
import java.util.Objects;
import java.util.concurrent.*;

/** Runs scenarios, and prints "ok WHAT" or "not ok WHAT: WHY" for each. Listeners report to them through inboxes. */
final class Check {
    static final int TIMEOUT_SECONDS = 60;
    private static final Map<String, BlockingQueue<Object>> inboxes = new ConcurrentHashMap<>();
    private static boolean failed;

    interface Scenario {
        void run() throws Exception;
    }

    static void scenario(String what, Scenario scenario) {
        try {
            scenario.run();
            System.out.println("ok " + what);
        } catch (Exception | AssertionError e) {
            failed = true;
            e.printStackTrace();
            System.out.println("not ok " + what + ": " + e);
        }
    }

    static void exit() {
        Runtime.getRuntime().halt(failed ? 1 : 0);
    }

    static void equal(Object have, Object want) {
        if (!Objects.equals(have, want)) {
            throw new AssertionError("have " + have + ", want " + want);
        }
    }

    static void eventually(Callable<Object> have, Object want) throws Exception {
        for (int i = 0; i < 10 * TIMEOUT_SECONDS && !Objects.equals(have.call(), want); i++) {
            Thread.sleep(100);
        }
        equal(have.call(), want);
    }

    static BlockingQueue<Object> inbox(String name) {
        return inboxes.computeIfAbsent(name, n -> new LinkedBlockingQueue<>());
    }

    static Object next(String inbox) throws InterruptedException {
        return Objects.requireNonNull(inbox(inbox).poll(TIMEOUT_SECONDS, TimeUnit.SECONDS), "nothing arrived in " + inbox);
    }

    static <T> T await(Future<T> future) throws Exception {
        return future.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    }
}
