/*
 * Linked only into the binary with a static glibc.
 *
 * To look up a user, group or host, glibc loads the modules named in /etc/nsswitch.conf. They belong to the glibc of
 * the machine and can crash a static program. This limits lookups to the built-in sources, as with musl.
 */
#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "A static build needs glibc 2.34 or newer. Install Rust's musl target instead."
#endif

__attribute__((constructor)) static void use_built_in_sources(void) {
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("hosts", "files dns");
}
