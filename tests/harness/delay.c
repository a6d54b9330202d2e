// A router that holds every packet for half a millisecond, for kernels without netem.
// It makes the devices delay0 to delay2 for the IPv4 addresses that end in 1 to 3.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { PORTS = 3, HELD_MAX = 4096, DELAY_NS = 500000, DESTINATION_END = 19 };

static struct packet {
  long due_ns, length;
  unsigned char bytes[9000];
} held[HELD_MAX];

static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

int main(void) {
  // The last one is the standard input, with which the router ends.
  struct pollfd ports[PORTS + 1] = {0};
  for (int port = 0; port < PORTS; port++) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, IFNAMSIZ, "delay%d", port);
    ports[port] = (struct pollfd){open("/dev/net/tun", O_RDWR), POLLIN, 0};
    if (ioctl(ports[port].fd, TUNSETIFF, &request) < 0) err(1, "cannot make a device");
  }
  fputs("ready\n", stderr);
  for (unsigned first = 0, end = 0; !ports[PORTS].revents;) {
    long left_ns = held[first % HELD_MAX].due_ns - now_ns();
    struct timespec left = {0, left_ns > 0 ? left_ns : 0};
    if (ppoll(ports, PORTS + 1, first == end ? NULL : &left, NULL) < 0) err(1, "cannot wait");
    for (int port = 0; port < PORTS && end - first < HELD_MAX; port++) {
      struct packet *next = &held[end % HELD_MAX];
      if (!(ports[port].revents & POLLIN)) continue;
      next->length = read(ports[port].fd, next->bytes, sizeof next->bytes);
      next->due_ns = now_ns() + DELAY_NS;
      end += next->length > DESTINATION_END && next->bytes[0] >> 4 == 4;
    }
    while (first != end && held[first % HELD_MAX].due_ns <= now_ns()) {
      struct packet *due = &held[first++ % HELD_MAX];
      unsigned to = due->bytes[DESTINATION_END] - 1u;
      if (to < PORTS && write(ports[to].fd, due->bytes, due->length) < 0) warn("a packet is lost");
    }
  }
}
