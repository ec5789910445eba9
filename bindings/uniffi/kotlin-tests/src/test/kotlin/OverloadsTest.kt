// The generated code calls the overloads in the library's folder `ffi`, and not UniFFI's functions of the same names.
// The compiler selects them silently, so this reads the bytecode.

import org.baokit.Client
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.io.File
import java.io.PrintWriter
import java.io.StringWriter
import java.util.jar.JarFile
import java.util.spi.ToolProvider

private const val FFI = "org/baokit/ffi"

class OverloadsTest {
    @Test
    fun `every suspend function uses ours`() {
        assertSelected(Regex("""\.uniffiRustCallAsync:"""), "$FFI/CallsKt.uniffiRustCallAsync:")
    }

    @Test
    fun `every async callback uses ours`() {
        // This is uniffiTraitInterfaceCallAsyncWithError, which is inlined.
        assertSelected(Regex("""BaokitKt\.getUniffiForeignFutureHandleMap:(?s:.*)\.insert:"""), "CoroutineStart.UNDISPATCHED")
    }

    /** Checks that each method that matches [caller] refers to [ours]. */
    private fun assertSelected(caller: Regex, ours: String) {
        val callers = methods.filter { caller.containsMatchIn(it) }
        assertTrue(callers.isNotEmpty()) { "no method matches $caller: has UniFFI's output changed?" }
        assertEquals(emptyList<String>(), callers.filter { ours !in it }.map(::declaration))
    }

    private fun declaration(method: String) = method.lineSequence().first { "(" in it }.trim()

    private companion object {
        /** The disassembled methods of the generated classes, except for the lambdas and continuations of UniFFI's functions. */
        val methods: List<String> = disassemble().split(Regex("""\R\R|\R}\R"""))

        fun disassemble(): String {
            val path = File(Client::class.java.protectionDomain.codeSource.location.toURI())
            val classes = JarFile(path).use { jar ->
                jar.entries().toList().filter { it.name.startsWith("$FFI/") && it.name.endsWith(".class") }.filter {
                    val bytes = jar.getInputStream(it).readBytes().toString(Charsets.ISO_8859_1)
                    "baokit.kt" in bytes && ("uniffiRustCall" in bytes || "uniffiTraitInterfaceCallAsync" in bytes)
                }
            }.map { it.name.removeSuffix(".class") }.filterNot { it.startsWith("$FFI/BaokitKt\$uniffi") }
            val output = StringWriter()
            val javap = ToolProvider.findFirst("javap").get()
            val status = javap.run(PrintWriter(output), PrintWriter(output), "-p", "-c", "-cp", "$path", *classes.toTypedArray())
            check(status == 0) { "javap failed: ${"$output".takeLast(1000)}" }
            return "$output"
        }
    }
}
