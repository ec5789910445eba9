// Every Kotlin operation has a blocking and an unchecked form, whose signatures Java can use.

import static java.util.stream.Collectors.toSet;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import kotlin.coroutines.Continuation;
import org.baokit.ApiRequest;
import org.baokit.ClientObserver;
import org.baokit.ObservedSpan;
import org.baokit.Results;
import org.baokit.SpanOutcome;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class JavaSurfaceTest {
    @ParameterizedTest
    @ValueSource(strings = {"Client", "Kept", "Transit", "Kv2", "ffi.Sys", "ffi.Raft", "ffi.AppRole"})
    void everyOperationIsAvailable(String kotlinName) throws Exception {
        Class<?> blocking = Class.forName("org.baokit.Blocking" + kotlinName.replace("ffi.", ""));
        Class<?> unchecked = Class.forName("org.baokit.Unchecked" + kotlinName.replace("ffi.", ""));
        Set<String> missing = methods(Class.forName("org.baokit." + kotlinName))
                .filter(method -> List.of(method.getParameterTypes()).contains(Continuation.class))
                .map(method -> method.getName().split("-")[0])
                .filter(name -> methods(blocking).noneMatch(method -> method.getName().equals(name)))
                .collect(toSet());
        assertEquals(Set.of(), missing);
        assertEquals(signatures(blocking), signatures(unchecked));
        assertFalse(methods(unchecked).anyMatch(method -> method.getExceptionTypes().length > 0));
        assertUsable(blocking);
        assertUsable(unchecked);
    }

    @Test
    void resultsAndRequestsAreUsable() {
        Arrays.stream(Results.class.getClasses()).forEach(JavaSurfaceTest::assertUsable);
        Stream.of(ApiRequest.class, ClientObserver.class, ObservedSpan.class, SpanOutcome.class).forEach(JavaSurfaceTest::assertUsable);
    }

    private static void assertUsable(Class<?> type) {
        Stream<String> unusable = methods(type)
                .map(method -> method.toGenericString().replace("Results$", "").replace("Map$", ""))
                .filter(signature -> signature.matches(".*(-|\\$|kotlin|\\.ffi\\.).*"));
        assertEquals(List.of(), unusable.toList());
    }

    private static Set<String> signatures(Class<?> type) {
        return methods(type)
                .filter(method -> !Set.of("checked", "unchecked", "toString").contains(method.getName()))
                .map(method -> method.getName() + List.of(method.getGenericParameterTypes()))
                .collect(toSet());
    }

    /** Returns the instance methods that Java source can see. */
    private static Stream<Method> methods(Class<?> type) {
        return Arrays.stream(type.getDeclaredMethods())
                .filter(method -> Modifier.isPublic(method.getModifiers()) && !Modifier.isStatic(method.getModifiers()))
                .filter(method -> !method.isSynthetic() && !method.getName().endsWith("$baokit"));
    }
}
