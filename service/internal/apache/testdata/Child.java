import java.util.Arrays;

/** Child runs the main class that its first argument names. It ends with its parent, so no JVM outlives a test. */
public class Child {
    public static void main(String[] args) throws Exception {
        ProcessHandle.current().parent().orElseThrow().onExit().thenRun(() -> Runtime.getRuntime().halt(1));
        try {
            Class.forName(args[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(args, 1, args.length));
        } catch (Exception e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1); // the threads of open clients would keep the JVM running
        }
    }
}
