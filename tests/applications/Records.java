// SPDX-License-Identifier: Apache-2.0

import java.io.File;
import java.util.BitSet;

/** A job of tests/lib/stores.bash: writes numbered records, and proves on request that none is lost. */
public abstract class Records {
    private static final long PATIENCE_MS = 120_000;

    interface Condition {
        boolean holds() throws Exception;
    }

    /** Returns when the store has acknowledged the record. */
    abstract void write(int number) throws Exception;

    /** Makes a change that has to travel through ZooKeeper, and throws unless the numbers below `count` are stored. */
    abstract void verify(int count) throws Exception;

    /** Runs after the last record. */
    void stop() throws Exception {}

    static void await(String what, Condition condition) throws Exception {
        long end = System.currentTimeMillis() + PATIENCE_MS;
        while (!condition.holds()) {
            if (System.currentTimeMillis() > end) {
                throw new IllegalStateException("timed out waiting until " + what);
            }
            Thread.sleep(200); // poll
        }
    }

    static void requireAll(BitSet found, int count) {
        if (found.nextClearBit(0) < count) {
            throw new IllegalStateException("record " + found.nextClearBit(0) + " of " + count + " is lost");
        }
    }

    /** Goes on from the record `first`. Ends the program if a record is lost, or after the file `stop` appears. */
    void run(int first) {
        try {
            for (int number = first; !new File("stop").delete(); number++) {
                write(number);
                System.out.println("acknowledged " + number);
                if (new File("verify").delete()) {
                    verify(number + 1);
                    System.out.println("verified " + (number + 1));
                }
                Thread.sleep(200); // pace
            }
            stop();
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }
}
