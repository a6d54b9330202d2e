/* Reads cases from standard input, and prints a line with all that the JSON helpers of
 * zepto_plugin.h make of each.  A case is a path and a document, each after its length in 4 bytes. */
#include "zepto_plugin.h"

#include <stdio.h>
#include <stdlib.h>

/* Returns memory of exactly the size, so that a sanitizer finds every read outside it. */
static char *input(uint32_t *n, uint32_t more) {
  if (fread(n, sizeof *n, 1, stdin) != 1) return NULL;
  char *bytes = calloc(*n + more, 1);
  if (!bytes || fread(bytes, 1, *n, stdin) != *n) exit(2);
  return bytes;
}

static void hex(zp_text t) {
  putchar(' ');
  for (uint32_t i = 0; i < t.n; i++) printf("%02x", (unsigned char)t.p[i]);
}

int main(void) {
  uint32_t n;
  for (char *path; (path = input(&n, 1)) != NULL; free(path)) {
    char *bytes = input(&n, 0);
    zp_text document = { bytes, n }, text = { "", 0 };
    zp_text value = *path ? zp_json_get(document, path) : document;
    char *room = malloc(value.n);
    int64_t number = 0;
    int flag = 0;
    printf("%d", zp_json_text(value, room, value.n, &text));
    hex(text);
    printf(" %d", zp_json_int(value, INT64_MIN, INT64_MAX, &number));
    printf(" %lld %d", (long long)number, zp_json_bool(value, &flag));
    printf(" %d", flag);
    hex(value);
    for (zp_text one = zp_json_first(value); one.n != 0; one = zp_json_next(value, one)) hex(one);
    putchar('\n');
    free(room);
    free(bytes);
  }
  return 0;
}
