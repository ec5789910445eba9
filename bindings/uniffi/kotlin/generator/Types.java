// Converts between Kotlin's types and types that Java can use, and collects the records that need a class in `Results`.

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

final class Types {
    /** An expression, and its type. */
    record Value(String type, String code) {}

    /** A parameter for Java, and the expression that converts it. */
    record Argument(String declaration, String code) {}

    private static final Pattern UNUSABLE = Pattern.compile("\\b(UByte|UShort|UInt|ULong|Seconds|Duration|Result|Flow)\\b");
    private static final Set<String> VERSIONS = Set.of("version", "minVersion", "versions", "cas");

    final Source ffi;
    final List<String> records = new ArrayList<>();
    final Set<String> argumentRecords = new HashSet<>();

    Types(Source ffi) {
        this.ffi = ffi;
    }

    void useResultsOf(Source source) {
        Pattern.compile("\\bResults\\.(\\w+)").matcher(source.text()).results().forEach(found -> use(found.group(1)));
    }

    /** Converts the expression {@code code} of the Kotlin type {@code type}. */
    Value toJava(String type, String code) {
        if (type.endsWith("?")) return convertItems(type, code, "", "?", "?.let", "it");
        if (type.startsWith("List<")) return convertItems(type, code, "List<", ">", ".map", "it");
        if (type.startsWith("Map<String, ")) return convertItems(type, code, "Map<String, ", ">", ".mapValues", "it.value");
        return switch (type) {
            case "UByte" -> new Value("Int", code + ".toInt()");
            case "UInt", "ULong" -> new Value("Long", code + ".toLong()");
            case "Sys", "Raft", "AppRole" -> new Value("Blocking" + type, "Blocking" + type + "(" + code + ", timeout)");
            default -> ffi.hasRecord(type) ? new Value(use(type), use(type) + "(" + code + ")") : new Value(usable(type), code);
        };
    }

    /** Converts a parameter. Unless {@code isNullable}, a number is primitive, so that Java accepts an {@code int} literal. */
    Argument fromJava(Source.Parameter parameter, boolean isNullable) {
        boolean takesNull = parameter.type().endsWith("?");
        String type = parameter.type().replaceAll("\\?$", "");
        String name = parameter.name() + (type.equals("Seconds") ? "Seconds" : "");
        String errorCode = VERSIONS.contains(name) ? "INVALID_VERSION" : "INVALID_VALUE";
        if (type.equals("List<ULong>")) {
            return new Argument("vararg " + name + ": Long", name + ".map { unsigned(it, \"" + errorCode + "\") }");
        }
        Value value = switch (type) {
            case "UByte" -> new Value("Int", "unsignedByte(%s)");
            case "UInt" -> new Value("Long", "unsignedInt(%s)");
            case "ULong" -> new Value("Long", "unsigned(%s, \"" + errorCode + "\")");
            case "Seconds" -> new Value("Long", "%s.seconds");
            case "Boolean" -> new Value(type, "%s");
            default -> ffi.hasRecord(type) ? argumentRecord(type) : null;
        };
        if (value == null) return new Argument(name + ": " + usable(parameter.type()), name);
        return takesNull && isNullable
                ? new Argument(name + ": " + value.type + "?", name + "?.let { " + value.code.formatted("it") + " }")
                : new Argument(name + ": " + value.type, value.code.formatted(name));
    }

    private Value convertItems(String type, String code, String prefix, String suffix, String function, String item) {
        Value converted = toJava(type.substring(prefix.length(), type.length() - suffix.length()), item);
        if (converted.code.equals(item)) return new Value(type, code);
        return new Value(prefix + converted.type + suffix, code + function + " { " + converted.code + " }");
    }

    private Value argumentRecord(String record) {
        argumentRecords.add(record);
        return new Value(use(record), "%s.record");
    }

    private String use(String record) {
        if (!records.contains(record)) records.add(record);
        return "Results." + record;
    }

    private static String usable(String type) {
        if (UNUSABLE.matcher(type).find()) throw new IllegalStateException("Java can't use " + type + ": convert it in Types.java");
        return type;
    }
}
