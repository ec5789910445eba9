// Calls that would look like something else don't compile, and no other overload accepts them.

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.File;
import java.net.URI;
import java.nio.file.Path;
import java.util.List;
import javax.tools.Diagnostic;
import javax.tools.DiagnosticCollector;
import javax.tools.JavaFileObject;
import javax.tools.SimpleJavaFileObject;
import javax.tools.ToolProvider;
import org.baokit.BlockingClient;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class JavaAmbiguousCallsTest {
    private static final List<String> NO_OVERLOAD = List.of("compiler.err.cant.apply.symbols");

    @TempDir
    private Path classes;

    /** The number would be a lower bound, whereas in {@code kv2(mount).read(path, 1)} it selects the version. */
    @ParameterizedTest
    @ValueSource(strings = {"BlockingClient", "UncheckedClient"})
    void readTakesNoNumberAlone(String type) throws Exception {
        for (String number : List.of("1", "1L", "Long.valueOf(1)")) {
            assertEquals(NO_OVERLOAD, errors(type, "client.read(uri, " + number + ");"), number);
        }
        assertEquals(List.of(), errors(type, "client.read(uri); client.readAtLeast(uri, 1); client.read(uri, 1, true);"));
    }

    /** The bytes would look like associated data, but be the context, which most keys ignore. */
    @ParameterizedTest
    @ValueSource(strings = {"BlockingClient", "UncheckedClient"})
    void transitTakesNoBytesAlone(String type) throws Exception {
        assertEquals(NO_OVERLOAD, errors(type, "client.transit(uri, bytes);"));
        assertEquals(List.of(), errors(type, "client.transit(uri); client.transit(uri, null, bytes); client.transit(uri, bytes, null);"));
    }

    /** Compiles {@code statements} against the jar, and returns the codes of javac's errors. */
    private List<String> errors(String type, String statements) throws Exception {
        String source = "class Caller { void call(org.baokit.%s client, String uri, byte[] bytes) throws Exception { %s } }";
        JavaFileObject file = new SimpleJavaFileObject(URI.create("string:///Caller.java"), JavaFileObject.Kind.SOURCE) {
            @Override
            public CharSequence getCharContent(boolean ignoreEncodingErrors) {
                return source.formatted(type, statements);
            }
        };
        String classPath = jarOf(BlockingClient.class) + File.pathSeparator + jarOf(kotlin.Unit.class);
        List<String> options = List.of("-proc:none", "-Xdiags:verbose", "-cp", classPath, "-d", classes.toString());
        DiagnosticCollector<JavaFileObject> diagnostics = new DiagnosticCollector<>();
        ToolProvider.getSystemJavaCompiler().getTask(null, null, diagnostics, options, null, List.of(file)).call();
        return diagnostics.getDiagnostics().stream().filter(it -> it.getKind() == Diagnostic.Kind.ERROR).map(Diagnostic::getCode).toList();
    }

    private static Path jarOf(Class<?> type) throws Exception {
        return Path.of(type.getProtectionDomain().getCodeSource().getLocation().toURI());
    }
}
