/* A userland exec: starts lib/regent/PROGRAM with the archive's own dynamic loader and libraries.
 *
 * ELF has no relocatable path for the loader, so bin/PROGRAM is this static program. It maps the
 * loader and jumps to it, because after execve() the loader would be /proc/self/exe and would
 * name the process. Re-execution and the lookup of sibling files thus work as in a package, and
 * no variable such as LD_LIBRARY_PATH reaches a hook.
 *
 * It uses no C library, which would claim per-thread kernel state before the real one starts.
 * Nothing relocates it, so static data must not contain pointers. */
#include <elf.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/syscall.h>

enum {
	SEGMENTS_MAX = 32, /* glibc's loader has about ten */
	NAME_BYTES = 64, /* for a file name below the prefix */
	STATUS_CANNOT_EXECUTE = 127, /* as in the shell */
};

/* Returns the result of a system call, or a negative errno. */
long sys(long a, long b, long c, long d, long e, long f, long number);
/* Continues at `entry`, with `stack` as the initial process stack. */
_Noreturn void jump(const long *stack, long entry);
/* Receives the initial process stack: argc, argv, the environment and the auxiliary vector. */
_Noreturn void launch(const long *stack);

#if defined(__x86_64__)
__asm__(".text; .globl _start\n"
	"_start: mov %rsp, %rdi; call launch\n"
	"sys: mov %rcx, %r10; mov 8(%rsp), %rax; syscall; ret\n"
	"jump: mov %rdi, %rsp; jmp *%rsi\n");
#elif defined(__aarch64__)
__asm__(".text; .globl _start\n"
	"_start: mov x0, sp; bl launch\n"
	"sys: mov x8, x6; svc 0; ret\n"
	"jump: mov sp, x0; mov x16, x1; br x16\n");
#else
#error "the archive supports x86-64 and arm64"
#endif

/* Copies `text` to `end`, and returns the new end. */
static char *
append(char *end, const char *text)
{
	while ((*end = *text++) != '\0')
		end++;
	return end;
}

static _Noreturn void
fail(const char *problem, const char *path)
{
	char text[PATH_MAX + 4 * NAME_BYTES];
	char *end = append(append(append(append(text, PROGRAM ": "), problem), path), "\n");

	sys(2, (long)text, end - text, 0, 0, 0, SYS_write);
	for (;;)
		sys(STATUS_CANNOT_EXECUTE, 0, 0, 0, 0, 0, SYS_exit);
}

/* Writes PREFIX/lib/regent, given that this file is in PREFIX/bin. */
static void
find_libraries(char dir[PATH_MAX + NAME_BYTES])
{
	long n = sys(AT_FDCWD, (long)"/proc/self/exe", (long)dir, PATH_MAX, 0, 0, SYS_readlinkat);

	if (n <= 0)
		fail("cannot find its own file; mount ", "/proc");
	for (int slashes = 0; n > 0 && slashes < 2;)
		slashes += dir[--n] == '/';
	append(dir + n, "/lib/regent");
	/* The loader would split or expand such a path, and so search other folders. */
	for (const char *at = dir; *at != '\0'; at++)
		if (*at == ':' || *at == ';' || *at == '$')
			fail("move it to a path without the characters : ; and $, from ", dir);
}

/* Maps a segment into zeroed memory at `base`. Returns a negative errno on failure. */
static long
map_segment(long fd, const Elf64_Phdr *segment, long base, long page)
{
	long padding = (long)segment->p_vaddr % page, start = base + (long)segment->p_vaddr;
	long protection = PROT_READ | (segment->p_flags & PF_W ? PROT_WRITE : 0) |
	    (segment->p_flags & PF_X ? PROT_EXEC : 0);
	long result = sys(start - padding, padding + (long)segment->p_filesz, protection,
	    MAP_PRIVATE | MAP_FIXED, fd, (long)segment->p_offset - padding, SYS_mmap);

	/* The BSS begins within the last page of the file's data. */
	if (result >= 0 && segment->p_memsz > segment->p_filesz)
		for (long at = start + (long)segment->p_filesz; at % page != 0; at++)
			*(volatile char *)at = 0;
	return result;
}

/* Maps the loader as the kernel would, and returns its address. */
static long
map_loader(const char *path, long page)
{
	struct {
		Elf64_Ehdr header;
		Elf64_Phdr segments[SEGMENTS_MAX];
	} elf;
	long fd = sys(AT_FDCWD, (long)path, O_RDONLY, 0, 0, 0, SYS_openat), size = 0, base;

	if (sys(fd, (long)&elf, sizeof(elf), 0, 0, 0, SYS_read) != sizeof(elf) ||
	    elf.header.e_phoff != sizeof(elf.header) || elf.header.e_phnum > SEGMENTS_MAX)
		fail("link to this file, or move the whole directory: cannot read ", path);
	for (int i = 0; i < elf.header.e_phnum; i++)
		if (elf.segments[i].p_type == PT_LOAD)
			size = (long)(elf.segments[i].p_vaddr + elf.segments[i].p_memsz);
	base = sys(0, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0, SYS_mmap);
	for (int i = 0; i < elf.header.e_phnum; i++)
		if (base < 0 ||
		    (elf.segments[i].p_type == PT_LOAD &&
			map_segment(fd, &elf.segments[i], base, page) < 0))
			fail("cannot map ", path);
	sys(fd, 0, 0, 0, 0, 0, SYS_close);
	return base;
}

/* Returns the value of an entry of the auxiliary vector that the kernel always provides. */
static long *
aux_value(long *aux, long type)
{
	while (aux[0] != type)
		aux += 2;
	return &aux[1];
}

_Noreturn void
launch(const long *stack)
{
	static char dir[PATH_MAX + NAME_BYTES], loader[sizeof(dir)], program[sizeof(dir)];
	/* See ld.so(8). These replace argv[0]. */
	const char *const arguments[] = { loader, "--inhibit-cache", "--library-path", dir,
		"--preload", "preload.so", "--argv0", (const char *)stack[1], program };
	const long n_arguments = sizeof(arguments) / sizeof(arguments[0]);
	const long *old_aux = stack + stack[0] + 2, *end;
	const Elf64_Ehdr *header;
	long *copy, *to, *aux, base;

	while (*old_aux++ != 0)
		;
	for (end = old_aux; end[0] != AT_NULL;)
		end += 2;
	end += 2;
	to = copy = __builtin_alloca_with_align((end - stack + n_arguments) * sizeof(long), 128);
	*to++ = stack[0] - 1 + n_arguments;
	for (long i = 0; i < n_arguments; i++)
		*to++ = (long)arguments[i];
	for (const long *from = stack + 2; from < end; from++)
		*to++ = *from;
	aux = to - (end - old_aux);

	find_libraries(dir);
	append(append(loader, dir), "/ld.so");
	append(append(program, dir), "/" PROGRAM);
	base = map_loader(loader, *aux_value(aux, AT_PAGESZ));
	header = (const Elf64_Ehdr *)base;
	/* The loader reads its arguments only if these describe the loader itself. */
	*aux_value(aux, AT_PHDR) = base + (long)header->e_phoff;
	*aux_value(aux, AT_PHNUM) = header->e_phnum;
	*aux_value(aux, AT_ENTRY) = base + (long)header->e_entry;
	jump(copy, base + (long)header->e_entry);
}
