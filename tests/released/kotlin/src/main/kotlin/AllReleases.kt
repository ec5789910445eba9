// Runs the program of each release, in one JVM because starting Maven takes seconds. Unlike the programs, this file may change.

fun main() {
    // By reflection, because the first program's `main` is in this package too.
    val programs = listOf("854dc26", "9a56cf04").map { "released$it.Released${it}Kt" }
    for (name in listOf("ReleasedKt") + programs + "releasede79e3c5a.ReleasedE79e3c5aKt") {
        Class.forName(name).getMethod("main", Array<String>::class.java).invoke(null, emptyArray<String>())
    }
}
