import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMultiLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.framework.recipes.locks.Revoker;
import org.apache.curator.framework.recipes.shared.SharedCount;

/** Curator's locks and semaphores. */
final class Locks {
    private Locks() {}

    static boolean build(Recipe recipe, JsonNode command) throws Exception {
        CuratorFramework curator = recipe.curator;
        String path = recipe.path;
        switch (recipe.kind) {
            case "InterProcessMutex" -> mutex(recipe, command);
            case "InterProcessSemaphoreMutex" -> lock(recipe, new InterProcessSemaphoreMutex(curator, path));
            case "InterProcessMultiLock" -> {
                List<String> paths = new ArrayList<>();
                command.get("paths").forEach(element -> paths.add(element.asText()));
                recipe.paths = paths;
                lock(recipe, new InterProcessMultiLock(curator, paths));
            }
            case "ReadLock" -> lock(recipe, new InterProcessReadWriteLock(curator, path, recipe.data).readLock());
            case "WriteLock" -> writeLock(recipe);
            case "InterProcessSemaphoreV2" -> semaphore(recipe, command);
            default -> {
                return false;
            }
        }
        return true;
    }

    private static void lock(Recipe recipe, InterProcessLock lock) {
        recipe.acquire = lock::acquire;
        recipe.release = lock::release;
        recipe.holds = lock::isAcquiredInThisProcess;
    }

    /** With the option `releases_on_request`, a revocable mutex releases itself when asked. */
    private static void mutex(Recipe recipe, JsonNode options) {
        boolean revocable = options.path("revocable").asBoolean(false);
        boolean releasesWhenAsked = options.path("releases_on_request").asBoolean(false);
        InterProcessMutex mutex = new InterProcessMutex(recipe.curator, recipe.path);
        AtomicInteger revocations = new AtomicInteger();
        if (revocable) {
            mutex.makeRevocable(unused -> {
                revocations.incrementAndGet();
                if (releasesWhenAsked) {
                    recipe.runInBackground("leaving", "idle", recipe.release);
                }
            });
        }
        lock(recipe, mutex);
        recipe.describe = reply -> {
            mutex.getParticipantNodes().forEach(reply.putArray("participants")::add);
            reply.put("revocations", revocations.get());
        };
        recipe.commands.put("revoke", command ->
                Revoker.attemptRevoke(recipe.curator, command.get("path").asText()));
    }

    /** A writer, which can also acquire the read lock before it releases the write lock. */
    private static void writeLock(Recipe recipe) {
        InterProcessReadWriteLock both = new InterProcessReadWriteLock(recipe.curator, recipe.path, recipe.data);
        InterProcessMutex read = both.readLock();
        InterProcessMutex write = both.writeLock();
        recipe.acquire = write::acquire;
        recipe.release = () -> (write.isAcquiredInThisProcess() ? write : read).release();
        recipe.holds = () -> write.isAcquiredInThisProcess() || read.isAcquiredInThisProcess();
        recipe.commands.put("downgrade", command -> recipe.runAsOwner(read::acquire));
    }

    private static void semaphore(Recipe recipe, JsonNode command) throws Exception {
        int leases = command.get("leases").asInt();
        InterProcessSemaphoreV2 semaphore;
        if (command.hasNonNull("count_path")) {
            SharedCount count = new SharedCount(recipe.curator, command.get("count_path").asText(), leases);
            count.start();
            recipe.commands.put("resize", resize -> count.setCount(resize.get("leases").asInt()));
            semaphore = new InterProcessSemaphoreV2(recipe.curator, recipe.path, count);
        } else {
            semaphore = new InterProcessSemaphoreV2(recipe.curator, recipe.path, leases);
        }
        semaphore.setNodeData(recipe.data);
        Lease[] lease = new Lease[1];
        recipe.acquire = () -> lease[0] = semaphore.acquire();
        recipe.release = () -> {
            semaphore.returnLease(lease[0]);
            lease[0] = null;
        };
        recipe.holds = () -> lease[0] != null;
        recipe.commands.put("attempt", attempt ->
                lease[0] = semaphore.acquire(attempt.get("ms").asLong(), TimeUnit.MILLISECONDS));
        recipe.describe = reply -> semaphore.getParticipantNodes().forEach(reply.putArray("participants")::add);
    }
}
