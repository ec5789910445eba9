# R8 and ProGuard rules for applications. JNA finds the classes and members below by name.

# JNA's native library calls into JNA's own classes. Android has no AWT, which JNA uses only on request.
-keep class com.sun.jna.* { *; }
-dontwarn java.awt.**

# The names of native methods are the symbols in baokit's library.
-keepclasseswithmembernames,includedescriptorclasses class org.baokit.ffi.** { native <methods>; }

# JNA instantiates structures, and lays out the fields that @FieldOrder names.
-keepattributes RuntimeVisibleAnnotations
-keep class org.baokit.ffi.** extends com.sun.jna.Structure { <fields>; <init>(...); }

# Only native code calls these: transports, token providers, signers, observers and the completion of each call.
-keep class org.baokit.ffi.** implements com.sun.jna.Callback { *** callback(...); }

# OkHttp, HikariCP and OpenTelemetry are optional. Naming their own packages would also hide the application's warnings.
-dontwarn org.baokit.*
-dontwarn org.baokit.opentelemetry.**

# Kotlin's coroutines use this annotation on every platform, but their own rules don't cover it.
-dontwarn android.annotation.SuppressLint

# Jackson's nodes are recognized and read by name, if the application has them.
-keepnames class **.jackson.databind.JsonNode
-keepclassmembers class **.jackson.databind.JsonNode { *** getNodeType(); *** *Value(); *** fields(); *** properties(); }
