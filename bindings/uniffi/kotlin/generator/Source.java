// Reads declarations from Kotlin source in the layout of ktlint or UniFFI: members are indented by four spaces, and separated
// by blank lines.

import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

record Source(String text) {
    /** A parameter, or a field of a record. {@code docs} and {@code defaultValue} are empty if it has none. */
    record Parameter(String docs, boolean isVararg, String name, String type, String defaultValue) {
        boolean isOptional() {
            return !defaultValue.isEmpty();
        }

        String declaration() {
            return (isVararg ? "vararg " : "") + name + ": " + type + (isOptional() ? " = " + defaultValue : "");
        }
    }

    record Function(String docs, String annotations, boolean isSuspend, String name, List<Parameter> parameters, String result) {}

    private static final String DOCS = "/\\*\\*(?s:.*?)\\*/";
    private static final Pattern FUNCTION =
            Pattern.compile("(?m)^    (?:public |override )?(suspend )?fun `?(\\w+)`?\\(((?s:.*?))\\)(?:: (.+?))?(?: [={].*)?$");
    private static final Pattern FUNCTION_START = Pattern.compile("(?m)^    (?:public |override )?(?:suspend )?fun ");
    private static final Pattern PARAMETER =
            Pattern.compile("(" + DOCS + ")?\\s*(?:val |(vararg ))?`?(\\w+)`?: (.+?)(?: = (.+))?");

    /** Returns the top-level declaration that starts with {@code start}, up to its closing bracket. */
    Source block(String start) {
        Matcher found = Pattern.compile("(?ms)^" + Pattern.quote(start) + ".*?^[)}]").matcher(text);
        if (!found.find()) throw new IllegalStateException("`" + start + "` is missing: has UniFFI's output changed?");
        return new Source(found.group());
    }

    /** Returns the public member functions. */
    List<Function> functions() {
        List<Function> functions = new ArrayList<>();
        for (String member : text.split("\n *\n")) {
            Matcher found = FUNCTION.matcher(member);
            long count = FUNCTION_START.matcher(member).results().count();
            if (count == 0) continue;
            if (count > 1 || !found.find()) throw new IllegalStateException("can't parse this as one function:\n" + member);
            // No blank line separates the first member from the class's own comment and header.
            String preamble = member.substring(0, found.start()).replaceFirst("(?ms)\\A.*^public .*?\\{$", "");
            // Split at the commas that precede a name, and not at those between type arguments.
            List<Parameter> parameters = parameters(found.group(3).split(",\\s*(?=(vararg )?`?\\w+`?: |$)"));
            String result = found.group(4) == null ? "Unit" : simpleType(found.group(4));
            String annotations = preamble.replaceAll(DOCS, "");
            functions.add(new Function(docs(preamble), annotations, found.group(1) != null, found.group(2), parameters, result));
        }
        return functions;
    }

    boolean hasRecord(String name) {
        return text.contains("\ndata class " + name + " (");
    }

    List<Parameter> fields(String record) {
        String block = block("data class " + record + " (").text;
        return parameters(block.substring(block.indexOf('\n'), block.length() - 1).split("\n    , *\n"));
    }

    String recordDocs(String record) {
        int end = text.indexOf("\ndata class " + record + " (");
        return text.startsWith("*/", end - 2) ? docs(text.substring(text.lastIndexOf("\n/**", end), end)) : "";
    }

    private static List<Parameter> parameters(String[] declarations) {
        List<Parameter> parameters = new ArrayList<>();
        for (String declaration : declarations) {
            if (declaration.isBlank()) continue;
            Matcher found = PARAMETER.matcher(declaration.strip());
            if (!found.matches()) throw new IllegalStateException("can't parse the parameter " + declaration);
            String defaultValue = found.group(5) == null ? "" : found.group(5);
            parameters.add(new Parameter(docs(declaration), found.group(2) != null, found.group(3), simpleType(found.group(4)), defaultValue));
        }
        return parameters;
    }

    /** Returns the doc comment in {@code text}, without indentation and with a final newline, or an empty string. */
    private static String docs(String text) {
        Matcher found = Pattern.compile(DOCS).matcher(text);
        return found.find() ? found.group().replaceAll("\n +", "\n ") + "\n" : "";
    }

    private static String simpleType(String type) {
        return type.strip().replace("kotlin.", "").replaceAll("\\bHidden\\b", "SecretValue").replaceAll("\\bJson\\b", "Any?");
    }
}
