// The few glibc functions that conda-forge's OpenJDK needs and musl lacks. With these, that JVM runs on musl's loader and C
// library. The suite `musl` needs this because none of the package registries that the tests use has a JRE for musl.
//
// It is linked without a C library, so every call below resolves to musl. The macro JDK is the folder of that JDK.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// JNA's library also refers to this function, and crashes on a real musl system if it calls it. So only the JDK may.
char *__strdup(const char *text) {
    Dl_info caller;
    if (!dladdr(__builtin_return_address(0), &caller) || strncmp(caller.dli_fname, JDK, strlen(JDK)) != 0) {
        fputs("__strdup was called from outside the JDK, and musl lacks it\n", stderr);
        abort();
    }
    return strdup(text);
}

char *__strtok_r(char *text, const char *separators, char **rest) { return strtok_r(text, separators, rest); }

void *__rawmemchr(const void *start, int wanted) {
    const unsigned char *at = start;
    while (*at != (unsigned char)wanted) at++;
    return (void *)at;
}

cpu_set_t *__sched_cpualloc(size_t count) { return malloc(CPU_ALLOC_SIZE(count)); }

void __sched_cpufree(cpu_set_t *set) { free(set); }

// musl has no symbol versions.
void *dlvsym(void *library, const char *name, const char *version) { return dlsym(library, name); }

// Reports that no memory was released.
int malloc_trim(size_t padding) { return 0; }

size_t __strftime_l(char *text, size_t size, const char *format, const struct tm *time, locale_t locale) {
    return strftime_l(text, size, format, time, locale);
}

// libgcc_s defines these two only in a hidden symbol version, which musl ignores. The JVM doesn't use them.
unsigned __cpu_model[4];

int __cpu_indicator_init(void) { return 0; }
