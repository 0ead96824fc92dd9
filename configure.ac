dnl Autoconf script for Regent, a control plane for autoscaling and circuit breaking.
AC_PREREQ([2.71])
AC_INIT([regent], [0.1.0])
AC_CONFIG_SRCDIR([src/base/base.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([build-aux/m4])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects no-dist-gzip dist-xz -Wall -Wno-portability])
AM_SILENT_RULES([yes])

dnl REGENT_REQUIRE_COMPILER(LANGUAGE, COMMAND, VARIABLE) stops unless the compiler is recent.
m4_define([REGENT_REQUIRE_COMPILER], [
	AC_MSG_CHECKING([whether $2 is GCC 16, clang 22 or later])
	AC_LANG_PUSH([$1])
	AC_COMPILE_IFELSE([AC_LANG_SOURCE([[
#if __GNUC__ < 16 && __clang_major__ < 22
#error The compiler is too old.
#endif
int supported;]])], [AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])
		AC_MSG_ERROR([$2 is too old, or cannot compile $1 (see config.log):
set $3 to GCC 16 or later, or clang 22 or later])])
	AC_LANG_POP([$1])])
AC_PROG_CC
REGENT_REQUIRE_COMPILER([C], [$CC], [CC])
dnl gcc and clang also compile C++. Using the same command for RE2's adapter keeps a cross
dnl compiler, ccache and the sanitizers consistent.
: "${CXX:=$CC}"
AC_PROG_CXX
REGENT_REQUIRE_COMPILER([C++], [$CXX], [CXX])
AM_PROG_AR
AC_CHECK_TOOL([OBJCOPY], [objcopy], [:])
dnl Only libregent is a shared library; Makefile.am builds the others static.
LT_INIT
AC_SYS_LARGEFILE
PKG_PROG_PKG_CONFIG
PKG_INSTALLDIR

AC_ARG_ENABLE([daemons], [AS_HELP_STRING([--disable-daemons],
	[build only regent and libregent, without libraft, LMDB and nng])],
	[], [enable_daemons=yes])
AM_CONDITIONAL([DAEMONS], [test "x$enable_daemons" != xno])

dnl The programs generate their own manual pages, so a cross build must run them.
AC_ARG_VAR([EMULATOR], [command that runs cross-compiled programs, such as qemu-aarch64])

dnl REGENT_IF_FLAG(FLAGS, ACTION[, PROLOGUE]) runs ACTION if a program links with FLAGS.
m4_define([REGENT_IF_FLAG], [
	AC_MSG_CHECKING([whether $CC accepts $1])
	regent_saved_CFLAGS=$CFLAGS
	CFLAGS="$CFLAGS -Werror $1"
	AC_LINK_IFELSE([AC_LANG_PROGRAM([$3], [])], [AC_MSG_RESULT([yes]); $2], [AC_MSG_RESULT([no])])
	CFLAGS=$regent_saved_CFLAGS])

dnl Options for developers.
m4_define([REGENT_SWITCH], [AC_ARG_ENABLE([$1],
	[AS_HELP_STRING([--enable-$1], [$2])], [], [enable_$1=no])])
REGENT_SWITCH([asan], [build with AddressSanitizer])
REGENT_SWITCH([ubsan], [build with UndefinedBehaviorSanitizer])
REGENT_SWITCH([tsan], [build with ThreadSanitizer])
REGENT_SWITCH([coverage], [build for coverage reports])
REGENT_SWITCH([fuzz], [build the fuzzers with libFuzzer (needs clang)])
REGENT_SWITCH([werror], [make warnings errors (for CI)])

DEV_CFLAGS=
DEV_LDFLAGS=
m4_define([REGENT_DEV_FLAGS], [AS_IF([test "x$enable_$1" = xyes], [
	DEV_CFLAGS="$DEV_CFLAGS $2"
	DEV_LDFLAGS="$DEV_LDFLAGS $2"])])
AS_IF([test "x$enable_asan" = xyes && test "x$enable_tsan" = xyes],
	[AC_MSG_ERROR([--enable-asan and --enable-tsan exclude each other])])
REGENT_DEV_FLAGS([asan], [-fsanitize=address -fno-omit-frame-pointer])
REGENT_DEV_FLAGS([ubsan], [-fsanitize=undefined -fno-sanitize-recover=undefined])
REGENT_DEV_FLAGS([tsan], [-fsanitize=thread -fno-omit-frame-pointer])
REGENT_DEV_FLAGS([coverage], [--coverage])
AS_IF([test "x$enable_fuzz" = xyes], [
	AC_MSG_CHECKING([for libFuzzer])
	regent_saved_CFLAGS=$CFLAGS
	CFLAGS="$CFLAGS -fsanitize=fuzzer-no-link"
	AC_COMPILE_IFELSE([AC_LANG_PROGRAM([], [])],
		[AC_MSG_RESULT([yes])
		 regent_libfuzzer=yes
		 DEV_CFLAGS="$DEV_CFLAGS -fsanitize=fuzzer-no-link"],
		[AC_MSG_RESULT([no: the harnesses replay their corpus])
		 regent_libfuzzer=no])
	CFLAGS=$regent_saved_CFLAGS], [regent_libfuzzer=no])
AM_CONDITIONAL([LIBFUZZER], [test "x$regent_libfuzzer" = xyes])
AS_IF([test "x$enable_werror" = xyes], [DEV_CFLAGS="$DEV_CFLAGS -Werror"])
dnl Output parameters are written only on success. At -O2, gcc reports that as a
dnl possibly uninitialized use wherever an error is propagated. clang does not have
dnl this warning.
REGENT_IF_FLAG([-Wmaybe-uninitialized], [DEV_CFLAGS="$DEV_CFLAGS -Wno-maybe-uninitialized"])
AC_SUBST([DEV_CFLAGS])
AC_SUBST([DEV_LDFLAGS])

dnl Exploit mitigations. The programs parse untrusted input, so these must not depend on a
dnl distribution's build flags. CFLAGS and LDFLAGS come later and can override them.
dnl A compiler accepts at most one of the last two: CET on x86, or BTI and PAC on arm64.
m4_foreach_w([regent_flag], [-fstack-protector-strong -fstack-clash-protection
	-fcf-protection=full -mbranch-protection=standard],
	[REGENT_IF_FLAG(regent_flag, [HARDENING_CFLAGS="$HARDENING_CFLAGS regent_flag"])])
REGENT_IF_FLAG([-Wl,-z,relro,-z,now], [HARDENING_LDFLAGS=-Wl,-z,relro,-z,now])
dnl FORTIFY needs optimization, and hides calls from the sanitizers. The check fails if the
dnl compiler or the user already chose another level.
AS_IF([test "$enable_asan$enable_tsan" = nono],
	[REGENT_IF_FLAG([-D_FORTIFY_SOURCE=2],
		[HARDENING_CFLAGS="$HARDENING_CFLAGS -D_FORTIFY_SOURCE=2"],
		[[_Static_assert(__OPTIMIZE__, "");]])])
AC_SUBST([HARDENING_CFLAGS])
AC_SUBST([HARDENING_LDFLAGS])

dnl Libraries. In Debian 12, GMP, MPFR, libunistring, LMDB and nng have no reliable .pc file,
dnl so they are detected by header and symbol, as is libraft.
PKG_CHECK_MODULES([CRYPTO], [libcrypto])
PKG_CHECK_MODULES([TLS], [libssl >= 3.0.0])
dnl Before version 6, msgpack-c was called msgpack.
PKG_CHECK_EXISTS([msgpack-c], [regent_msgpack=msgpack-c], [regent_msgpack=msgpack])
PKG_CHECK_MODULES([MSGPACK], [$regent_msgpack])
PKG_CHECK_MODULES([YAML], [yaml-0.1])
PKG_CHECK_MODULES([ARCHIVE], [libarchive])
PKG_CHECK_MODULES([RE2], [re2])
PKG_CHECK_MODULES([UV], [libuv])
dnl libmicrohttpd uses GnuTLS, so the HTTP server calls GnuTLS directly too.
PKG_CHECK_MODULES([MICROHTTPD], [libmicrohttpd gnutls])
PKG_CHECK_MODULES([NGHTTP2], [libnghttp2 >= 1.50.0])
PKG_CHECK_MODULES([CURL], [libcurl >= 7.87.0])
PKG_CHECK_MODULES([SNAPPY], [snappy])
PKG_CHECK_MODULES([ZLIB], [zlib])
PKG_CHECK_MODULES([CMARK], [libcmark-gfm])
PKG_CHECK_MODULES([CMOCKA], [cmocka])
m4_define([REGENT_LIBRARY], [
	AC_CHECK_HEADER([$2], [], [AC_MSG_ERROR([$2 not found: run contrib/setup])])
	AC_CHECK_LIB([$3], [$4], [$1_LIBS="-l$3 $5"],
		[AC_MSG_ERROR([lib$3 not found: run contrib/setup])], [$5])
	AC_SUBST([$1_LIBS])])
REGENT_LIBRARY([UNISTRING], [unictype.h], [unistring], [uc_general_category_byname], [])
REGENT_LIBRARY([GMP], [gmp.h], [gmp], [__gmpz_init], [])
REGENT_LIBRARY([MPFR], [mpfr.h], [mpfr], [mpfr_init2], [-lgmp])
AM_COND_IF([DAEMONS], [
PKG_CHECK_MODULES([ZSTD], [libzstd])
PKG_CHECK_MODULES([SECCOMP], [libseccomp])
REGENT_LIBRARY([LMDB], [lmdb.h], [lmdb], [mdb_env_create], [-lpthread])
REGENT_LIBRARY([NNG], [nng/nng.h], [nng], [nng_close], [-lpthread])
REGENT_LIBRARY([RAFT], [raft.h], [raft], [raft_init], [-luv])
dnl src/net/sp and src/storage/raft work around the defects of exactly the releases in Debian 12
dnl and 13, and use their internals. tests/unit/libraries/README.md says how to accept another.
m4_define([REGENT_UNTESTED],
	[AC_MSG_ERROR([this release of $1 is not tested: install $2, or use --disable-daemons])])
dnl nng 1.10.1 reports its version as 1.10.0.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#include <nng/nng.h>]], [[
	enum { N = NNG_MAJOR_VERSION * 10000 + NNG_MINOR_VERSION * 100 + NNG_PATCH_VERSION };
	_Static_assert(N == 10502 || N == 11000, "");]])], [],
	[REGENT_UNTESTED([nng], [1.5.2 or 1.10.1])])
dnl libraft 0.15 has no version macro. Its raft.pc has the version, and a member that later
dnl releases lack shows that the header is from the same release.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#include <raft.h>]],
	[[_Static_assert(RAFT_VERSION_NUMBER == 2201, "");]])], [regent_libraft=0.22],
	[PKG_CHECK_EXISTS([raft = 0.15.0], [AC_CHECK_MEMBER([struct raft.log.entries],
		[regent_libraft=0.15], [], [[#include <raft.h>]])])])
AS_CASE([$regent_libraft],
	[0.15|0.22], [],
	[REGENT_UNTESTED([libraft], [0.15.0 (with its raft.pc) or 0.22.1])])
])
AM_CONDITIONAL([LIBRAFT_0_15], [test "$regent_libraft" = 0.15])

dnl The public header version.h must match the package version.
AS_IF([grep -q "REGENT_VERSION \"$PACKAGE_VERSION\"" "$srcdir/include/regent/version.h"],
	[], [AC_MSG_ERROR([include/regent/version.h does not name $PACKAGE_VERSION])])

AC_CONFIG_HEADERS([config.h])
AC_CONFIG_FILES([Makefile])
AC_CONFIG_FILES([GNUmakefile:tests/GNUmakefile.in])
AC_CONFIG_FILES([regent.pc:src/libregent/regent.pc.in])
AC_OUTPUT
