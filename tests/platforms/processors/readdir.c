// Lets a 32-bit JVM list folders under qemu-user. On a 64-bit kernel, ext4 returns 64-bit positions, for which the 32-bit
// readdir fails with EOVERFLOW. The JVM then can't read its cryptography policy. It uses only each entry's name.

#define _GNU_SOURCE
#include <dirent.h>
#include <string.h>

struct dirent *readdir(DIR *folder) {
    static __thread struct dirent narrow;
    struct dirent64 *wide = readdir64(folder);
    if (!wide) return NULL;
    narrow.d_type = wide->d_type;
    strcpy(narrow.d_name, wide->d_name);
    return &narrow;
}
