// Generates a class such as `BlockingSys` from the suspend functions of `Sys`.

import java.util.ArrayList;
import java.util.List;

final class BlockingClass {
    static String generate(String name, Source source, Types types) {
        StringBuilder methods = new StringBuilder();
        for (Source.Function function : source.functions()) {
            List<Source.Parameter> parameters = function.parameters().stream().filter(it -> !it.name().equals("timeout")).toList();
            // Java has no default arguments, so each optional parameter adds an overload.
            int required = (int) parameters.stream().filter(it -> !it.isOptional()).count();
            for (int count = required; count <= parameters.size(); count++) {
                methods.append(method(function, parameters.subList(0, count), types).indent(4)).append('\n');
            }
        }
        return """
                /** The calls of `%1$s` for Java. They block, and have the deadline of their [BlockingClient]. Threads may share it. */
                public class Blocking%1$s internal constructor(private val delegate: %1$s, private val timeout: Duration?) {
                %2$s    /** Returns a view whose calls throw only unchecked exceptions. */
                    public fun unchecked(): Unchecked%1$s = Unchecked%1$s(this)
                }
                """.formatted(name, methods);
    }

    private static String method(Source.Function function, List<Source.Parameter> parameters, Types types) {
        List<String> declarations = new ArrayList<>();
        List<String> arguments = new ArrayList<>();
        for (Source.Parameter parameter : parameters) {
            // The last one needs no null, because the previous overload omits it.
            Types.Argument argument = types.fromJava(parameter, declarations.size() < parameters.size() - 1);
            declarations.add(argument.declaration());
            arguments.add(parameter.name() + " = " + argument.code());
        }
        if (function.isSuspend()) arguments.add("timeout = timeout");
        Types.Value result = types.toJava(function.result(), "delegate." + function.name() + "(" + String.join(", ", arguments) + ")");
        // A link to a parameter would be broken in the overloads without it.
        String docs = function.docs().replace("[timeout]", "The deadline").replaceAll("\\[([a-z]\\w*)]", "`$1`");
        return "%s%spublic fun %s(%s): %s =\n    %s".formatted(
                docs,
                function.isSuspend() ? "@Throws(BaokitException::class, InterruptedException::class)\n" : "",
                function.name(),
                String.join(", ", declarations),
                result.type(),
                function.isSuspend() ? "blocking { " + result.code() + " }" : result.code());
    }
}
