/* Counts the copies of a mark, in memory and to or from the kernel. See marked_bytes.py. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

enum { IN_MEMORY, BY_KERNEL, KINDS };

static struct {
    char mark[MARK_BYTES];
    uint64_t totals[KINDS];
} *shared;

__attribute__((constructor)) static void map_shared(void) {
    int file = open(SHARED_FILE, O_RDWR);
    void *mapped = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    shared = mapped;
}

static void count(int kind, const char *at, ssize_t length) {
    if (!shared || length < MARK_BYTES) return;
    for (const char *end = at + length; (at = memmem(at, end - at, shared->mark, MARK_BYTES)); at += MARK_BYTES)
        __atomic_add_fetch(shared->totals + kind, MARK_BYTES, __ATOMIC_RELAXED);
}

static void count_pieces(const struct iovec *piece, ssize_t length) {
    for (; length > 0; length -= piece++->iov_len)
        count(BY_KERNEL, piece->iov_base, (size_t)length < piece->iov_len ? length : (ssize_t)piece->iov_len);
}

/* Defines a function that calls the library's, and then does the counting. */
#define COUNTED(type, name, parameters, arguments, counting) \
    type name parameters { \
        static type(*real) parameters; \
        if (!real) real = dlsym(RTLD_NEXT, #name); \
        type result = real arguments; \
        counting; \
        return result; \
    }
#define COPY(name, parameters, arguments) COUNTED(void *, name, parameters, arguments, count(IN_MEMORY, to, n))
#define TRANSFER(name, parameters, arguments) COUNTED(ssize_t, name, parameters, arguments, count(BY_KERNEL, at, result))
#define PIECES(name, parameters, arguments, all) COUNTED(ssize_t, name, parameters, arguments, count_pieces(all, result))

COPY(memcpy, (void *to, const void *from, size_t n), (to, from, n))
COPY(memmove, (void *to, const void *from, size_t n), (to, from, n))
COPY(__memcpy_chk, (void *to, const void *from, size_t n, size_t room), (to, from, n, room))
COPY(__memmove_chk, (void *to, const void *from, size_t n, size_t room), (to, from, n, room))
TRANSFER(read, (int file, void *at, size_t n), (file, at, n))
TRANSFER(write, (int file, const void *at, size_t n), (file, at, n))
TRANSFER(pread64, (int file, void *at, size_t n, off64_t offset), (file, at, n, offset))
TRANSFER(pwrite64, (int file, const void *at, size_t n, off64_t offset), (file, at, n, offset))
TRANSFER(recv, (int file, void *at, size_t n, int flags), (file, at, n, flags))
TRANSFER(send, (int file, const void *at, size_t n, int flags), (file, at, n, flags))
PIECES(readv, (int file, const struct iovec *all, int n), (file, all, n), all)
PIECES(writev, (int file, const struct iovec *all, int n), (file, all, n), all)
PIECES(preadv64, (int file, const struct iovec *all, int n, off64_t offset), (file, all, n, offset), all)
PIECES(preadv64v2, (int file, const struct iovec *all, int n, off64_t offset, int flags), (file, all, n, offset, flags), all)
PIECES(recvmsg, (int file, struct msghdr *message, int flags), (file, message, flags), message->msg_iov)
PIECES(sendmsg, (int file, const struct msghdr *message, int flags), (file, message, flags), message->msg_iov)
