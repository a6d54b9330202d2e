/* Makes the system refuse what a running process asks of it. The process loads this library with
 * LD_PRELOAD; its test sets the faults in the file that ZEPTO_TEST_FAULTS names.
 *
 * With ZEPTO_TEST_JOURNAL and ZEPTO_TEST_DISK, it also notes what is synced in the first folder, as
 * disk.rs describes. */

#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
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
    int64_t journal_sync_error;
    int64_t journal_write_error;
    int64_t journal_sync_ms;
    int64_t journal_stalls_after;
    int64_t journal_read_error;
    int64_t journal_kills_at;
};

enum { STALLED = -1, HEAD = 1024, FILES = 4096 };

static volatile struct faults none;
static volatile struct faults *faults = &none;
static const char *journal, *disk;
/* By descriptor: the end of the last write. A log that is used again has old bytes after it. */
static _Atomic off64_t ends[FILES];
/* Held while the names in the journal's folder are noted or changed. */
static pthread_mutex_t names = PTHREAD_MUTEX_INITIALIZER;

__attribute__((constructor)) static void open_faults(void) {
    const char *path = getenv("ZEPTO_TEST_FAULTS");
    journal = getenv("ZEPTO_TEST_JOURNAL");
    disk = getenv("ZEPTO_TEST_DISK");
    int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (file < 0) {
        return;
    }
    void *mapped = mmap(NULL, sizeof(struct faults), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED) {
        faults = mapped;
    }
}

/* Whether a path is the journal's folder, or in it. */
static int is_in_journal(const char *path) {
    size_t length = journal ? strlen(journal) : 0;
    return journal && strncmp(path, journal, length) == 0 && (!path[length] || path[length] == '/');
}

static int is_journal(int file) {
    char name[32], path[PATH_MAX] = "";
    snprintf(name, sizeof name, "/proc/self/fd/%d", file);
    return journal && readlink(name, path, sizeof path - 1) > 0 && is_in_journal(path);
}

/* Keeps a file and its inode, even if the process removes it. Fails if it is removed already. */
static int keep(const char *path, ino_t inode) {
    char kept[PATH_MAX];
    snprintf(kept, sizeof kept, "%s/%lu", disk, (unsigned long)inode);
    return linkat(AT_FDCWD, path, AT_FDCWD, kept, AT_SYMLINK_FOLLOW) == 0 || errno == EEXIST;
}

static void describe_file(FILE *line, int file, const struct stat *status) {
    char name[32];
    unsigned char head[HEAD];
    snprintf(name, sizeof name, "/proc/self/fd/%d", file);
    if (!keep(name, status->st_ino)) {
        return;
    }
    off64_t end = status->st_size > HEAD && file < FILES ? ends[file] : 0;
    int readable = open(name, O_RDONLY | O_CLOEXEC);
    ssize_t length = read(readable, head, sizeof head);
    close(readable);
    fprintf(line, "file %lu %ld", (unsigned long)status->st_ino, (long)(end ? end : status->st_size));
    for (ssize_t at = 0; at < length && at < status->st_size; at++) {
        fprintf(line, " %u", head[at]);
    }
}

static void describe_folder(FILE *line) {
    DIR *folder = opendir(journal);
    fputs("folder", line);
    for (struct dirent *entry; folder && (entry = readdir(folder));) {
        char path[PATH_MAX];
        struct stat status;
        snprintf(path, sizeof path, "%s/%s", journal, entry->d_name);
        if (stat(path, &status) == 0 && S_ISREG(status.st_mode) && keep(path, status.st_ino)) {
            fprintf(line, " %s %lu", entry->d_name, (unsigned long)status.st_ino);
        }
    }
    if (folder) {
        closedir(folder);
    }
}

static void note(const char *text, size_t length) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/synced", disk);
    int notes = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (write(notes, text, length) != (ssize_t)length) {
        abort();
    }
    close(notes);
}

/* A sync covers what was there when it began, and only once it has ended. */
static int sync_journal(long call, int file) {
    char *text;
    size_t length;
    struct stat status;
    FILE *line = open_memstream(&text, &length);
    if (!line || fstat(file, &status) != 0) {
        abort();
    }
    int is_folder = S_ISDIR(status.st_mode);
    /* A kill may have cut the line before. */
    fputc('\n', line);
    if (!is_folder) {
        describe_file(line, file, &status);
    }
    for (int64_t waited = 0; waited < faults->journal_sync_ms; waited += 5) {
        usleep(5000);
    }
    int error = (int)faults->journal_sync_error;
    if (!error && syscall(call, file) != 0) {
        error = errno;
    }
    pthread_mutex_lock(&names);
    if (is_folder) {
        describe_folder(line);
    }
    fputs(" .", line);
    fclose(line);
    if (!error) {
        note(text, length);
    }
    pthread_mutex_unlock(&names);
    free(text);
    errno = error;
    return error ? -1 : 0;
}

static int synced(long call, int file) {
    while (faults->sync_hangs) {
        usleep(10000);
    }
    if (faults->sync_error) {
        errno = (int)faults->sync_error;
        return -1;
    }
    return is_journal(file) ? sync_journal(call, file) : (int)syscall(call, file);
}

int fsync(int file) { return synced(SYS_fsync, file); }

int fdatasync(int file) { return synced(SYS_fdatasync, file); }

/* How many of so many bytes the journal takes now. */
static size_t admit(size_t length) {
    for (;;) {
        int64_t left = faults->journal_stalls_after;
        int64_t next = left > (int64_t)length ? left - (int64_t)length : STALLED;
        if (left == 0) {
            return length;
        } else if (left == STALLED) {
            usleep(5000);
        } else if (__sync_bool_compare_and_swap(&faults->journal_stalls_after, left, next)) {
            return next == STALLED ? (size_t)left : length;
        }
    }
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t offset) {
    if (faults->write_error && !is_journal(file)) {
        errno = (int)faults->write_error;
        return -1;
    }
    if ((faults->journal_write_error || faults->journal_stalls_after) && is_journal(file)) {
        if (faults->journal_write_error) {
            errno = (int)faults->journal_write_error;
            return -1;
        }
        length = admit(length);
    }
    ssize_t written = syscall(SYS_pwrite64, file, bytes, length, offset);
    if (written > 0 && file < FILES) {
        ends[file] = offset + written;
    }
    return written;
}

ssize_t pread64(int file, void *bytes, size_t length, off64_t offset) {
    if (faults->journal_read_error && is_journal(file)) {
        errno = (int)faults->journal_read_error;
        return -1;
    }
    return syscall(SYS_pread64, file, bytes, length, offset);
}

static void count(const char *path) {
    if (faults->journal_kills_at > 0 && is_in_journal(path) &&
        __sync_sub_and_fetch(&faults->journal_kills_at, 1) == 0) {
        raise(SIGKILL);
    }
}

int open64(const char *path, int flags, ...) {
    char boot[PATH_MAX];
    va_list more;
    va_start(more, flags);
    int mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(more, int) : 0;
    va_end(more);
    count(path);
    if (disk && strcmp(path, "/proc/sys/kernel/random/boot_id") == 0) {
        snprintf(boot, sizeof boot, "%s/boot_id", disk);
        path = access(boot, R_OK) == 0 ? boot : path;
    }
    int file = (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
    if (file >= 0 && file < FILES) {
        ends[file] = 0;
    }
    return file;
}

int rename(const char *from, const char *to) {
    count(to);
    pthread_mutex_lock(&names);
    int result = renameat(AT_FDCWD, from, AT_FDCWD, to);
    pthread_mutex_unlock(&names);
    return result;
}

int unlink(const char *path) {
    count(path);
    pthread_mutex_lock(&names);
    int result = unlinkat(AT_FDCWD, path, 0);
    pthread_mutex_unlock(&names);
    return result;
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
    /* Once: a second panic, in a destructor, would abort the process. */
    static __thread int has_failed;
    if (faults->shard_clock_error && is_shard() && !has_failed) {
        has_failed = 1;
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
