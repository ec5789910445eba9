// Every call across the native boundary fits into arm64's registers. src/arguments.rs has the reason and the remedy.

import com.sun.jna.Callback
import com.sun.jna.Native
import com.sun.jna.Structure
import org.baokit.Client
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.io.File
import java.lang.reflect.Method
import java.lang.reflect.Modifier
import java.util.zip.ZipFile

private const val REGISTERS = 8

class ArgumentLimitTest {
    private val classes = ZipFile(File(Client::class.java.protectionDomain.codeSource.location.toURI())).use { jar ->
        val files = jar.entries().toList().map { it.name }.filter { it.startsWith("org/baokit/ffi/") && it.endsWith(".class") }
        files.map { Class.forName(it.removeSuffix(".class").replace('/', '.'), false, javaClass.classLoader) }
    }

    @Test
    fun `no export takes more than 8 arguments`() {
        assertFitInRegisters(classes.flatMap { it.declaredMethods.toList() }.filter { Modifier.isNative(it.modifiers) })
    }

    /** The JVM also calls some of these, through the function pointers that complete an async callback. */
    @Test
    fun `no callback takes more than 8 arguments`() {
        val callbacks = classes.filter { it.isInterface && Callback::class.java.isAssignableFrom(it) }
        assertFitInRegisters(callbacks.flatMap { it.declaredMethods.toList() })
    }

    private fun assertFitInRegisters(methods: List<Method>) {
        assertTrue(methods.isNotEmpty()) { "none was found: has UniFFI's output changed?" }
        val counts = methods.associate { "${it.declaringClass.simpleName}.${it.name}" to it.parameterTypes.sumOf(::registers) }
        assertEquals(emptyMap<String, Int>(), counts.filterValues { it > REGISTERS }) { "pass a record instead" }
    }

    /** A structure of 9 to 16 bytes takes two registers. A larger one, such as a buffer, is passed as a pointer to a copy. */
    private fun registers(type: Class<*>): Int {
        val isByValue = Structure.ByValue::class.java.isAssignableFrom(type)
        return if (isByValue && Native.getNativeSize(type) in 9..16) 2 else 1
    }
}
