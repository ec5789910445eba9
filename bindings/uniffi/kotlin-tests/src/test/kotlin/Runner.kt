// Runs test classes without Maven and JUnit's engine, whose start is slow in an emulator. The first failure ends the process.

import org.junit.jupiter.api.Test
import java.lang.reflect.InvocationTargetException
import kotlin.system.exitProcess
import kotlin.system.measureTimeMillis

object Runner {
    @JvmStatic
    fun main(classNames: Array<String>) {
        for (type in classNames.map { Class.forName(it) }) {
            val tests = type.methods.filter { it.isAnnotationPresent(Test::class.java) }.sortedBy { it.name }
            check(tests.isNotEmpty()) { "${type.name} has no test" }
            for (test in tests) {
                try {
                    val millis = measureTimeMillis { test.invoke(type.getConstructor().newInstance()) }
                    println("passed in $millis ms: ${test.name}")
                } catch (failure: InvocationTargetException) {
                    println("failed: ${test.name}\n${failure.targetException.stackTraceToString()}")
                    exitProcess(1)
                }
            }
        }
        println("all tests passed")
        exitProcess(0)
    }
}
