/* Keeps a process and its children on this machine: with this library in LD_PRELOAD, a connection,
 * a datagram or a lookup that would leave loopback fails before it reaches the system. It guards
 * against the example addresses of the manual, not against code that bypasses the C library. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* The function of the C library that this one replaces. */
#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static void refuse(const char *host) {
  fprintf(stderr, "refused %s: this test may reach only loopback\n", host);
  errno = EPERM;
}

/* Refuses an IP address outside loopback. Other families stay on the machine. */
static bool is_refused(const struct sockaddr *address) {
  const unsigned char *ip;
  if (address && address->sa_family == AF_INET) {
    ip = (const unsigned char *)&((const struct sockaddr_in *)address)->sin_addr;
    if (ip[0] == IN_LOOPBACKNET) return false;
  } else if (address && address->sa_family == AF_INET6) {
    const struct in6_addr *ip6 = &((const struct sockaddr_in6 *)address)->sin6_addr;
    ip = ip6->s6_addr;
    if (IN6_IS_ADDR_LOOPBACK(ip6)) return false;
    if (IN6_IS_ADDR_V4MAPPED(ip6) && ip[12] == IN_LOOPBACKNET) return false;
  } else {
    return false;
  }
  char text[INET6_ADDRSTRLEN];
  refuse(inet_ntop(address->sa_family, ip, text, sizeof text));
  return true;
}

int connect(int socket, const struct sockaddr *to, socklen_t length) {
  return is_refused(to) ? -1 : NEXT(connect)(socket, to, length);
}

ssize_t sendto(int socket, const void *bytes, size_t count, int flags, const struct sockaddr *to,
               socklen_t length) {
  return is_refused(to) ? -1 : NEXT(sendto)(socket, bytes, count, flags, to, length);
}

ssize_t sendmsg(int socket, const struct msghdr *message, int flags) {
  return is_refused(message->msg_name) ? -1 : NEXT(sendmsg)(socket, message, flags);
}

/* Any other name than localhost could go to a name server. */
int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **found) {
  struct in6_addr ip;
  if (host && strcmp(host, "localhost") != 0 && inet_pton(AF_INET, host, &ip) != 1 &&
      inet_pton(AF_INET6, host, &ip) != 1) {
    refuse(host);
    return EAI_NONAME;
  }
  return NEXT(getaddrinfo)(host, service, hints, found);
}
