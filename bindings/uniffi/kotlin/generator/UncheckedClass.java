// Generates a class such as `UncheckedClient` from the functions of `BlockingClient`.

import static java.util.stream.Collectors.joining;

final class UncheckedClass {
    static String generate(String name, Source blocking) {
        StringBuilder methods = new StringBuilder();
        String supertype = "";
        for (Source.Function function : blocking.functions()) {
            if (function.name().equals("unchecked") || function.name().equals("toString")) continue;
            boolean isClose = function.name().equals("close") && function.parameters().isEmpty();
            if (isClose) supertype = " : AutoCloseable";
            methods.append(method(function, isClose ? "override" : "public").indent(4)).append('\n');
        }
        return """
                /**
                 * A view of a [Blocking%1$s] for lambdas and streams. Its calls throw [UncheckedBaokitException] and
                 * [UncheckedInterruptedException] instead of checked exceptions.
                 */
                public class Unchecked%1$s internal constructor(private val blocking: Blocking%1$s)%2$s {
                %3$s    /** Returns the object that this is a view of. */
                    public fun checked(): Blocking%1$s = blocking

                    /** Returns a description of the object that this is a view of. */
                    override fun toString(): String = "Unchecked($blocking)"
                }
                """.formatted(name, supertype, methods);
    }

    private static String method(Source.Function function, String modifier) {
        return "%s%s%s fun %s(%s): %s =\n    rethrowUnchecked { blocking.%4$s(%s) }%s".formatted(
                function.docs(),
                function.annotations().contains("@JvmOverloads") ? "@JvmOverloads\n" : "",
                modifier,
                function.name(),
                function.parameters().stream().map(Source.Parameter::declaration).collect(joining(", ")),
                function.result().replaceFirst("^Blocking", "Unchecked"),
                function.parameters().stream().map(it -> (it.isVararg() ? "*" : "") + it.name()).collect(joining(", ")),
                function.result().startsWith("Blocking") ? ".unchecked()" : "");
    }
}
