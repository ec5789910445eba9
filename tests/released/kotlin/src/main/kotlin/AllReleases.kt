// Runs the program of each release, in one JVM because starting Maven takes seconds. Unlike the programs, this file may change.

fun main() {
    // By reflection, because the first program's `main` is in this package too.
    val commits =
        listOf("854dc26", "9a56cf04", "e79e3c5a", "71c713b8", "74c0880d", "a742aa92", "31710796", "7891dbf9", "ba594289")
    val programs = commits.map { "released$it.Released${it.replaceFirstChar(Char::uppercase)}Kt" }
    for (name in listOf("ReleasedKt") + programs) {
        Class.forName(name).getMethod("main", Array<String>::class.java).invoke(null, emptyArray<String>())
    }
}
