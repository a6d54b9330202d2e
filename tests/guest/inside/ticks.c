// Writes and checks numbered rows of CSV. Awk and sort would take most of an emulated machine's time.
//   ticks write FROM TO     prints these rows, without TO and without a header
//   ticks check LEAST MOST  reads an export, which must have all rows below LEAST and none from MOST
//                           on, each once and without a gap in its symbol; prints their number
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SYMBOLS = 40 };

static char row[] = "S00,2024-08-01T00:00:00.000000000Z,trade,1000.25,100";

static void set_digits(int at, int count, long value) {
    for (; count > 0; value /= 10) row[at + --count] = (char)('0' + value % 10);
}

static const char *row_of(long number) {
    set_digits(1, 2, number % SYMBOLS);
    set_digits(24, 9, number);
    set_digits(42, 3, number % 997);
    set_digits(50, 2, number % 89);
    return row;
}

static int check(long least, long most) {
    long next[SYMBOLS], rows = 0;
    char line[512];
    for (int symbol = 0; symbol < SYMBOLS; symbol++) next[symbol] = symbol;
    if (!fgets(line, sizeof line, stdin)) {
        puts("there is no header");
        return 1;
    }
    for (; fgets(line, sizeof line, stdin); rows++) {
        long *number = &next[strtoul(line + 1, NULL, 10) % SYMBOLS];
        size_t end = sizeof row - 1;
        if (*number >= most || strncmp(line, row_of(*number), end) || line[end] != ',') {
            printf("expected %s, found %s", *number < most ? row : "no more rows", line);
            return 1;
        }
        *number += SYMBOLS;
    }
    for (int symbol = 0; symbol < SYMBOLS; symbol++) {
        if (next[symbol] < least) {
            printf("%ld rows, without %s\n", rows, row_of(next[symbol]));
            return 1;
        }
    }
    printf("%ld\n", rows);
    return 0;
}

int main(int count, char **words) {
    if (count != 4) return 2;
    long from = atol(words[2]), to = atol(words[3]);
    if (strcmp(words[1], "check") == 0) return check(from, to);
    while (from < to) puts(row_of(from++));
    return fflush(stdout) != 0;
}
