// Limits the threads of one Linux process, through LD_PRELOAD. RLIMIT_NPROC is no use in tests: it doesn't apply to
// root, and counts all processes of any other user.
//
// The file that THREAD_LIMIT_FILE names holds the limit, and may change at any time. Without it, there is no limit.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

// Returns the number in the first line that matches `format`, or -1.
static int read_number(const char *path, const char *format) {
    FILE *file = path ? fopen(path, "re") : NULL;
    if (!file) {
        return -1;
    }
    int number = -1;
    char line[256];
    while (number < 0 && fgets(line, sizeof line, file)) {
        sscanf(line, format, &number);
    }
    fclose(file);
    return number;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*start)(void *), void *argument) {
    int limit = read_number(getenv("THREAD_LIMIT_FILE"), "%d");
    if (limit >= 0 && read_number("/proc/self/status", "Threads: %d") >= limit) {
        return EAGAIN;
    }
    __typeof__(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    return create(thread, attributes, start, argument);
}
