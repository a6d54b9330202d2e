/* Makes the system refuse what a running process asks of it. The process loads this library with
 * LD_PRELOAD; its test sets the faults in the file that ZEPTO_TEST_FAULTS names. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* As in faults.rs. */
struct faults {
    int64_t sync_error;
    int64_t sync_hangs;
    int64_t thread_error;
    int64_t clock_s;
    int64_t shards_hang;
    int64_t write_error;
    int64_t shard_clock_error;
};

static volatile struct faults none;
static volatile struct faults *faults = &none;

__attribute__((constructor)) static void open_faults(void) {
    const char *path = getenv("ZEPTO_TEST_FAULTS");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) {
        return;
    }
    void *mapped = mmap(NULL, sizeof(struct faults), PROT_READ, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED) {
        faults = mapped;
    }
}

static int synced(long call, int file) {
    while (faults->sync_hangs) {
        usleep(10000);
    }
    if (faults->sync_error) {
        errno = (int)faults->sync_error;
        return -1;
    }
    return (int)syscall(call, file);
}

int fsync(int file) { return synced(SYS_fsync, file); }

int fdatasync(int file) { return synced(SYS_fdatasync, file); }

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t offset) {
    if (faults->write_error) {
        errno = (int)faults->write_error;
        return -1;
    }
    return syscall(SYS_pwrite64, file, bytes, length, offset);
}

static int is_shard(void) {
    static const char wanted[] = "zepto-shard";
    char name[16] = "";
    prctl(PR_GET_NAME, name);
    return strncmp(name, wanted, sizeof wanted - 1) == 0;
}

/* Shards read the clock all the time. */
int clock_gettime(clockid_t clock, struct timespec *time) {
    while (faults->shards_hang && is_shard()) {
        usleep(10000);
    }
    if (faults->shard_clock_error && is_shard()) {
        errno = (int)faults->shard_clock_error;
        return -1;
    }
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) {
        time->tv_sec += faults->clock_s;
    }
    return result;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *),
                   void *argument) {
    static int (*create)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
    if (faults->thread_error) {
        return (int)faults->thread_error;
    }
    if (!create) {
        *(void **)&create = dlsym(RTLD_NEXT, "pthread_create");
    }
    return create(thread, attributes, run, argument);
}
