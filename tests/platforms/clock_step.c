// Sets the wall clock of one Linux process two days ahead, through LD_PRELOAD, while the file CLOCK_STEP_FILE exists.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    __typeof__(clock_gettime) *read_clock = dlsym(RTLD_NEXT, "clock_gettime");
    int result = read_clock(clock, time);
    const char *path = getenv("CLOCK_STEP_FILE");
    if (result == 0 && clock == CLOCK_REALTIME && path && access(path, F_OK) == 0) {
        time->tv_sec += 2 * 86400;
    }
    return result;
}
