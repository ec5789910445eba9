// Adds a class to `Results` for each record that the Java API uses, unless baokit-codegen has generated one.

import static java.util.stream.Collectors.joining;

import java.util.List;

final class ResultClasses {
    static String addMissing(String results, Types types) {
        StringBuilder classes = new StringBuilder();
        // The list grows, because a record's fields may be records.
        for (int index = 0; index < types.records.size(); index++) {
            String name = types.records.get(index);
            if (!results.contains("public class " + name + " ")) classes.append('\n').append(generate(name, types).indent(4));
        }
        return results.substring(0, results.lastIndexOf('}')) + classes + "}\n";
    }

    private static String generate(String name, Types types) {
        List<Source.Parameter> fields = types.ffi.fields(name);
        boolean isArgument = types.argumentRecords.contains(name);
        StringBuilder members = new StringBuilder(isArgument ? constructor(name, fields, types) : "");
        for (Source.Parameter field : fields) {
            Types.Value value = types.toJava(field.type(), "record." + field.name());
            members.append("%spublic val %s: %s = %s\n\n".formatted(field.docs(), field.name(), value.type(), value.code()));
            if (isArgument) members.append(copyMethod(name, field, types));
        }
        return """
                %2$spublic class %1$s internal constructor(@get:JvmSynthetic internal val record: org.baokit.ffi.%1$s) {
                %3$s    /** Compares all fields. */
                    override fun equals(other: Any?): Boolean = other is %1$s && other.record == record

                    /** Returns a hash of all fields. */
                    override fun hashCode(): Int = record.hashCode()

                    /** Returns a description in which secrets are redacted. */
                    override fun toString(): String = record.toString()
                }
                """.formatted(name, types.ffi.recordDocs(name), members.toString().indent(4));
    }

    /** Returns a constructor for the required fields. A record without defaults has none: callers read one and change it. */
    private static String constructor(String name, List<Source.Parameter> fields, Types types) {
        if (fields.stream().noneMatch(Source.Parameter::isOptional)) return "";
        List<Types.Argument> required = fields.stream().filter(it -> !it.isOptional()).map(it -> types.fromJava(it, true)).toList();
        return """
                /** Creates one whose other fields have their defaults. The `with` methods return changed copies. */
                public constructor(%s) : this(org.baokit.ffi.%s(%s))

                """.formatted(
                required.stream().map(Types.Argument::declaration).collect(joining(", ")),
                name,
                required.stream().map(Types.Argument::code).collect(joining(", ")));
    }

    private static String copyMethod(String name, Source.Parameter field, Types types) {
        Types.Argument argument = types.fromJava(field, false);
        String capitalised = Character.toUpperCase(field.name().charAt(0)) + field.name().substring(1);
        return """
                /** Returns a copy with another `%2$s`. */
                public fun with%3$s(%4$s): %1$s = %1$s(record.copy(%2$s = %5$s))

                """.formatted(name, field.name(), capitalised, argument.declaration(), argument.code());
    }
}
