// Runs the Java program for commit ba594289, which added nothing for Kotlin; never edited afterwards.

package releasedba594289

fun main() {
    ReleasedJavaBa594289.run()
    println("released ba594289: ok")
}
