/* Writes a line with all that the JSON helpers of zepto_plugin.h make of a path and a document. */
#include "zepto_plugin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

typedef struct guarded {
  char *bytes, *mapping;
  size_t mapped;
} guarded;

/* A copy that begins or ends at a page without access, so that a step outside it is a crash. */
static guarded guard(const char *bytes, size_t n, int at_end) {
  size_t page = (size_t)sysconf(_SC_PAGESIZE), inner = (n / page + 1) * page;
  guarded g = { NULL, NULL, inner + 2 * page };
  g.mapping = mmap(NULL, g.mapped, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (g.mapping == MAP_FAILED || mprotect(g.mapping + page, inner, PROT_READ | PROT_WRITE)) abort();
  g.bytes = memcpy(g.mapping + page + (at_end ? inner - n : 0), bytes, n);
  return g;
}

static void hex(FILE *out, zp_text t) {
  fputc(' ', out);
  for (uint32_t i = 0; i < t.n; i++) fprintf(out, "%02x", (unsigned char)t.p[i]);
}

static void describe(FILE *out, const char *given, const char *json, size_t n, int at_end) {
  guarded path = guard(given, strlen(given) + 1, at_end), copy = guard(json, n, at_end);
  zp_text document = { copy.bytes, (uint32_t)n }, text = { "", 0 };
  zp_text value = *given ? zp_json_get(document, path.bytes) : document;
  guarded room = guard(value.p, value.n, at_end);
  int64_t number = 0;
  int flag = 0;
  /* First with half of the room, which most texts do not fit into. */
  zp_json_text(value, room.bytes + value.n / 2, value.n - value.n / 2, NULL);
  fprintf(out, "%d", zp_json_text(value, room.bytes, value.n, &text));
  hex(out, text);
  fprintf(out, " %d", zp_json_int(value, INT64_MIN, INT64_MAX, &number));
  fprintf(out, " %lld %d", (long long)number, zp_json_bool(value, &flag));
  fprintf(out, " %d", flag);
  hex(out, value);
  for (zp_text one = zp_json_first(value); one.n != 0; one = zp_json_next(value, one)) hex(out, one);
  if (munmap(path.mapping, path.mapped) || munmap(copy.mapping, copy.mapped) ||
      munmap(room.mapping, room.mapped))
    abort();
}

/* Returns the length of the line. */
size_t describe_json(const char *path, const char *json, size_t n, char *line, size_t room) {
  for (int at_end = 0; at_end <= 1; at_end++) {
    FILE *out = fmemopen(line, room, "w");
    if (!out) abort();
    describe(out, path, json, n, at_end);
    if (fclose(out)) abort();
  }
  return strnlen(line, room);
}
