/* Preloaded into a process, this adds up the sizes of its large buffers. See large_buffers.py. */
#include <fcntl.h>
#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *old, size_t size);

static uint64_t *total;

__attribute__((constructor)) static void map_total(void) {
    int file = open(TOTAL_FILE, O_RDWR);
    void *mapped = mmap(NULL, sizeof *total, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    total = mapped;
}

static void add(size_t size) {
    if (total && size >= LEAST_BYTES) __atomic_fetch_add(total, size, __ATOMIC_RELAXED);
}

void *malloc(size_t size) {
    add(size);
    return __libc_malloc(size);
}

void *calloc(size_t count, size_t size) {
    add(count * size);
    return __libc_calloc(count, size);
}

void *realloc(void *old, size_t size) {
    size_t had = malloc_usable_size(old);
    if (size > had) add(size - had);
    return __libc_realloc(old, size);
}
