/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves the rest in pieces, one for each buffer, so the program's memory is never changed.
 *
 * Nothing tells a call that the pause has cut from one that was short by itself at that moment, as on a non-blocking socket. The next
 * piece then fails, and the call keeps its result. That error is lost, so ECONNRESET can become EPIPE or the end of the stream.
 *
 * These are CUT_FOR_GOOD: a part of a message of sendmmsg(2); MSG_WAITALL with MSG_PEEK, with room for control messages, or on a socket
 * of an unknown type; and any cut call of a 32-bit program.
 */
#include "common/host/pause_rest.h"

#include <elf.h>
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/host/proc.h"

#define CALL_BYTES_MAX 0x7ffff000u /* Linux moves no more in one call (write(2)) */
#define UNKNOWN_FD     UINT64_MAX
#define RESTART_ERRNO  512 /* ERESTARTSYS, which only a tracer sees */
#define SYSCALL_STOP   (SIGTRAP | 0x80)
#define EXEC_STOP      (SIGTRAP | PTRACE_EVENT_EXEC << 8)

int rest_signal_of(const siginfo_t *stop)
{
    bool is_of_tracer = stop->si_code >> 8 == PTRACE_EVENT_STOP || stop->si_code == EXEC_STOP ||
                        (stop->si_signo == SIGTRAP && stop->si_code == SYSCALL_STOP);
    return is_of_tracer ? 0 : stop->si_signo;
}

#if REST_KNOWS_PROCESSOR

/* ---- the thread ---- */

/* process_vm_readv(2) would be faster, but containers and some kernels lack it. */
static bool read_memory(pid_t tid, uint64_t address, void *out, size_t len)
{
    for (size_t done = 0; done < len;) {
        size_t skipped = (address + done) % sizeof(long);
        size_t count = MIN(sizeof(long) - skipped, len - done);
        errno = 0;
        long word = ptrace(PTRACE_PEEKDATA, tid, address + done - skipped, NULL);
        if (errno != 0) {
            return false;
        }
        memcpy((char *)out + done, (const char *)&word + skipped, count);
        done += count;
    }
    return true;
}

/* Returns the size of the set, which is smaller for a 32-bit program, or 0 if the thread has not stopped. */
static size_t get_registers(pid_t tid, struct user_regs_struct *out)
{
    struct iovec set = {out, sizeof *out};
    return ptrace(PTRACE_GETREGSET, tid, (long)NT_PRSTATUS, &set) == 0 ? set.iov_len : 0;
}

/* This fails only if the thread has been killed. */
static void set_registers(pid_t tid, struct user_regs_struct registers)
{
    (void)ptrace(PTRACE_SETREGSET, tid, (long)NT_PRSTATUS,
                 &(struct iovec){&registers, sizeof registers});
}

static bool moves_bytes(long number)
{
    return number == SYS_write || number == SYS_writev || number == SYS_pwritev2 ||
           number == SYS_sendto || number == SYS_sendmsg || number == SYS_sendmmsg ||
           number == SYS_sendfile || number == SYS_recvfrom || number == SYS_recvmsg;
}

/* A call of a 32-bit program, with the numbers of i386 and of the EABI of ARM. */
struct narrow_call {
    enum {
        NARROW_OTHER,
        NARROW_FLAT,       /* write and the forms of send: the third argument is the length */
        NARROW_RECEIVE,    /* the same, and the fourth has the flags */
        NARROW_VECTOR,     /* writev */
        NARROW_MESSAGE,    /* sendmsg */
        NARROW_MESSAGE_IN, /* recvmsg: the third argument has the flags */
    } kind;
    int32_t result;
    uint32_t arguments[4];
};

#if defined(__x86_64__)

#define RESULT(registers) ((registers).rax)

/* Sets rest->call from the registers. Returns false unless the thread is returning from a call that moves bytes. */
static bool read_call(struct rest *rest)
{
    const struct user_regs_struct *at = &rest->registers;
    rest->call = (struct rest_call){(long)at->orig_rax,
                                    {at->rdi, at->rsi, at->rdx, at->r10, at->r8, at->r9}};
    return moves_bytes(rest->call.number);
}

/* Goes back to the instruction `syscall`. */
static void prepare_call(struct user_regs_struct *registers, const struct rest_call *call)
{
    registers->rip -= 2;
    registers->orig_rax = (uint64_t)-1;
    registers->rax = (uint64_t)call->number;
    registers->rdi = call->arguments[0];
    registers->rsi = call->arguments[1];
    registers->rdx = call->arguments[2];
    registers->r10 = call->arguments[3];
    registers->r8 = call->arguments[4];
    registers->r9 = call->arguments[5];
}

/* `words` begins with ebx, ecx, edx and esi. socketcall(2) has the real call's arguments in memory. */
static struct narrow_call read_narrow_call(pid_t tid, const uint32_t *words)
{
    enum {
        EAX = 6,
        ORIG_EAX = 11,
        SOCKETCALL = 102,
        OF_SOCKETCALL = 1000
    };
    struct narrow_call call = {.result = (int32_t)words[EAX]};
    uint32_t number = words[ORIG_EAX];
    memcpy(call.arguments, words, sizeof call.arguments);
    if (number == SOCKETCALL && read_memory(tid, words[1], call.arguments, sizeof call.arguments)) {
        number = OF_SOCKETCALL + words[0];
    }
    if (number == 4 || number == 369 || number == OF_SOCKETCALL + 9 ||
        number == OF_SOCKETCALL + 11) {
        call.kind = NARROW_FLAT;
    } else if (number == 371 || number == OF_SOCKETCALL + 10 || number == OF_SOCKETCALL + 12) {
        call.kind = NARROW_RECEIVE;
    } else if (number == 146) {
        call.kind = NARROW_VECTOR;
    } else if (number == 370 || number == OF_SOCKETCALL + 16) {
        call.kind = NARROW_MESSAGE;
    } else if (number == 372 || number == OF_SOCKETCALL + 17) {
        call.kind = NARROW_MESSAGE_IN;
    }
    return call;
}

#else /* arm64 */

#define RESULT(registers) ((registers).regs[0])
#define SVC               0xd4000001u /* the instruction `svc #0` */

/* The result has replaced the descriptor in x0. The kernel keeps a copy, but shows it only at certain kinds of stops. So this relabels
 * the stop for one request. A look into /proc before the interrupt would not do: the thread may have gone on to another descriptor. */
static uint64_t read_descriptor(const struct rest *rest)
{
    siginfo_t stop;
    struct __ptrace_syscall_info info = {0};
    const siginfo_t relabelled = {.si_signo = SIGTRAP,
                                  .si_code = SIGTRAP | PTRACE_EVENT_SECCOMP << 8};
    if (ptrace(PTRACE_GETSIGINFO, rest->tid, NULL, &stop) != 0 ||
        ptrace(PTRACE_SETSIGINFO, rest->tid, NULL, &relabelled) != 0) {
        return UNKNOWN_FD;
    }
    (void)ptrace(PTRACE_GET_SYSCALL_INFO, rest->tid, sizeof info, &info);
    (void)ptrace(PTRACE_SETSIGINFO, rest->tid, NULL, &stop);
    /* A kernel that merely showed x0 would send the rest astray. */
    bool is_shown =
        info.op == PTRACE_SYSCALL_INFO_SECCOMP && info.seccomp.args[0] != RESULT(rest->registers);
    return is_shown ? info.seccomp.args[0] : UNKNOWN_FD;
}

/* Sets rest->call from the registers. Returns false unless the thread is returning from a call that moves bytes. The kernel has
 * forgotten that by the time of a stop, so the previous instruction tells. */
static bool read_call(struct rest *rest)
{
    uint32_t instruction = 0;
    struct rest_call call = {.number = (long)rest->registers.regs[8]};
    if (!moves_bytes(call.number) ||
        !read_memory(rest->tid, rest->registers.pc - sizeof instruction, &instruction,
                     sizeof instruction) ||
        instruction != SVC) {
        return false;
    }
    memcpy(call.arguments, rest->registers.regs, sizeof call.arguments);
    call.arguments[0] = read_descriptor(rest);
    rest->call = call;
    return true;
}

/* Goes back to the instruction `svc`. */
static void prepare_call(struct user_regs_struct *registers, const struct rest_call *call)
{
    registers->pc -= 4;
    registers->regs[8] = (uint64_t)call->number;
    memcpy(registers->regs, call->arguments, sizeof call->arguments);
}

/* `words` begins with r0. The instruction is `svc #0`, in Thumb or not. */
static struct narrow_call read_narrow_call(pid_t tid, const uint32_t *words)
{
    enum {
        NUMBER = 7,
        PC = 15
    };
    struct narrow_call call = {.result = (int32_t)words[0]};
    uint32_t number = words[NUMBER];
    uint32_t code = 0;
    memcpy(call.arguments, words, sizeof call.arguments);
    if (number == 4 || number == 289 || number == 290) {
        call.kind = NARROW_FLAT;
    } else if (number == 291 || number == 292) {
        call.kind = NARROW_RECEIVE;
    } else if (number == 146) {
        call.kind = NARROW_VECTOR;
    } else if (number == 296) {
        call.kind = NARROW_MESSAGE;
    } else if (number == 297) {
        call.kind = NARROW_MESSAGE_IN;
    }
    if (call.kind != NARROW_OTHER && (!read_memory(tid, words[PC] - 4, &code, sizeof code) ||
                                      (code != 0xef000000u && code >> 16 != 0xdf00u))) {
        call.kind = NARROW_OTHER;
    }
    return call;
}

#endif

/* ---- the buffers of a call ---- */

struct piece {
    uint64_t address;
    uint64_t len; /* 0 if the call is whole */
};

static struct piece skip(uint64_t address, uint64_t len, uint64_t done_bytes)
{
    return (struct piece){address + done_bytes, len - MIN(len, done_bytes)};
}

/* A vector that cannot be read counts as whole: the program has changed it during the call. */
static struct piece find_in_vector(pid_t tid, uint64_t address, uint64_t count, uint64_t done_bytes)
{
    struct iovec buffer;
    for (size_t i = 0; i < MIN(count, IOV_MAX) &&
                       read_memory(tid, address + i * sizeof buffer, &buffer, sizeof buffer);
         i++) {
        if (done_bytes < buffer.iov_len) {
            return skip((uintptr_t)buffer.iov_base, buffer.iov_len, done_bytes);
        }
        done_bytes -= buffer.iov_len;
    }
    return (struct piece){0};
}

static struct piece find_in_message(pid_t tid, uint64_t address, uint64_t done_bytes)
{
    struct msghdr message;
    if (!read_memory(tid, address, &message, sizeof message)) {
        return (struct piece){0};
    }
    return find_in_vector(tid, (uintptr_t)message.msg_iov, message.msg_iovlen, done_bytes);
}

static struct piece find_piece(const struct rest *rest)
{
    const uint64_t *arguments = rest->call.arguments;
    struct piece piece;
    switch (rest->call.number) {
    case SYS_writev:
    case SYS_pwritev2:
        piece = find_in_vector(rest->tid, arguments[1], arguments[2], rest->done_bytes);
        break;
    case SYS_sendmsg:
    case SYS_recvmsg:
        piece = find_in_message(rest->tid, arguments[1], rest->done_bytes);
        break;
    case SYS_sendfile:
        piece = skip(0, arguments[3], rest->done_bytes);
        break;
    default:
        piece = skip(arguments[1], arguments[2], rest->done_bytes);
    }
    piece.len = MIN(piece.len, CALL_BYTES_MAX - MIN(rest->done_bytes, CALL_BYTES_MAX));
    return piece;
}

static uint32_t flags_of(const struct rest_call *call)
{
    bool has_message = call->number == SYS_sendmsg || call->number == SYS_recvmsg;
    return (uint32_t)call->arguments[has_message ? 2 : 3];
}

/* The first bytes have carried the address and the control messages, and have made the connection of MSG_FASTOPEN. A further call with
 * MSG_ZEROCOPY would get a notification that the program does not expect. */
static struct rest_call call_for(const struct rest_call *call, struct piece piece)
{
    const uint64_t *arguments = call->arguments;
    uint32_t send_flags = flags_of(call) & ~(uint32_t)(MSG_FASTOPEN | MSG_ZEROCOPY);
    switch (call->number) {
    case SYS_sendto:
    case SYS_sendmsg:
        return (struct rest_call){SYS_sendto, {arguments[0], piece.address, piece.len, send_flags}};
    case SYS_recvfrom:
    case SYS_recvmsg:
        return (struct rest_call){SYS_recvfrom,
                                  {arguments[0], piece.address, piece.len, flags_of(call)}};
    case SYS_sendfile: /* The kernel has moved the offset. */
        return (struct rest_call){SYS_sendfile,
                                  {arguments[0], arguments[1], arguments[2], piece.len}};
    default:
        return (struct rest_call){SYS_write, {arguments[0], piece.address, piece.len}};
    }
}

/* ---- which calls are cut ---- */

/* Since Linux 5.15, only the Unix sockets with messages have the name "UNIX". */
static bool unix_streams_have_own_name(void)
{
    char name[32] = "";
    int own = socket(AF_UNIX, SOCK_STREAM, 0);
    (void)fgetxattr(own, "system.sockprotoname", name, sizeof name - 1);
    (void)close(own);
    return strcmp(name, "UNIX-STREAM") == 0;
}

/* Only on a stream socket do the further bytes belong to the same call. The link comes first, because a file in a mount could block. */
static enum cut judge_socket(pid_t tid, uint64_t fd)
{
    char name[32] = "";
    if (fd == UNKNOWN_FD) {
        return CUT_FOR_GOOD;
    }
    const struct proc_path path = proc_path(tid, "fd/%d", (int)fd);
    if (readlink(path.text, name, 1) != 1 || name[0] != 's') {
        return CUT_NONE;
    }
    (void)getxattr(path.text, "system.sockprotoname", name, sizeof name - 1);
    if (strstr(name, "TCP") != NULL || strcmp(name, "UNIX-STREAM") == 0) {
        return CUT_MENDABLE;
    }
    bool has_messages = strncmp(name, "UDP", 3) == 0 || strcmp(name, "NETLINK") == 0 ||
                        (strcmp(name, "UNIX") == 0 && unix_streams_have_own_name());
    return has_messages ? CUT_NONE : CUT_FOR_GOOD;
}

static bool waits_for_all(uint32_t flags)
{
    return (flags & (MSG_WAITALL | MSG_DONTWAIT | MSG_OOB | MSG_ERRQUEUE)) == MSG_WAITALL;
}

static enum cut judge_receive(const struct rest *rest)
{
    const struct rest_call *call = &rest->call;
    struct msghdr message = {0};
    if (!waits_for_all(flags_of(call)) || find_piece(rest).len == 0) {
        return CUT_NONE;
    }
    if (call->number == SYS_recvmsg) {
        (void)read_memory(rest->tid, call->arguments[1], &message, sizeof message);
    }
    enum cut cut = judge_socket(rest->tid, call->arguments[0]);
    bool needs_more = message.msg_control != NULL || (flags_of(call) & MSG_PEEK) != 0;
    return cut == CUT_MENDABLE && needs_more ? CUT_FOR_GOOD : cut;
}

/* The result is a number of messages. Any caller must expect too few datagrams, but not a part of a message. */
static enum cut judge_messages(const struct rest *rest)
{
    struct mmsghdr last;
    uint64_t address = rest->call.arguments[1] + (rest->done_bytes - 1) * sizeof last;
    bool is_whole = !read_memory(rest->tid, address, &last, sizeof last) ||
                    find_in_message(rest->tid, address, last.msg_len).len == 0;
    return is_whole ? CUT_NONE : CUT_FOR_GOOD;
}

static enum cut judge_call(const struct rest *rest)
{
    const uint64_t *arguments = rest->call.arguments;
    switch (rest->call.number) {
    case SYS_recvfrom:
    case SYS_recvmsg:
        return judge_receive(rest);
    case SYS_sendmmsg:
        return judge_messages(rest);
    case SYS_sendfile: /* Into a pipe, it is always short. */
        return find_piece(rest).len != 0 && judge_socket(rest->tid, arguments[0]) == CUT_MENDABLE
                   ? CUT_MENDABLE
                   : CUT_NONE;
    case SYS_pwritev2: /* Only this form works on a pipe or socket. */
        if (arguments[3] != (uint64_t)-1 || (uint32_t)arguments[5] != 0) {
            return CUT_NONE;
        }
        break;
    default:
        break;
    }
    if (find_piece(rest).len == 0) {
        return CUT_NONE;
    }
    return arguments[0] != UNKNOWN_FD ? CUT_MENDABLE : CUT_FOR_GOOD;
}

static uint64_t sum_narrow_vector(pid_t tid, uint32_t address, uint32_t count)
{
    uint32_t buffer[2]; /* the address and the length */
    uint64_t bytes = 0;
    for (size_t i = 0; i < MIN(count, IOV_MAX) &&
                       read_memory(tid, address + i * sizeof buffer, buffer, sizeof buffer);
         i++) {
        bytes += buffer[1];
    }
    return bytes;
}

static uint64_t sum_narrow_message(pid_t tid, uint32_t address)
{
    uint32_t message[4]; /* the name, its length, the vector, and its length */
    return read_memory(tid, address, message, sizeof message)
               ? sum_narrow_vector(tid, message[2], message[3])
               : 0;
}

/* Returns the bytes that the call moves unless it is cut, or 0. */
static uint64_t narrow_bytes(pid_t tid, const struct narrow_call *call)
{
    const uint32_t *arguments = call->arguments;
    switch (call->kind) {
    case NARROW_OTHER:
        break;
    case NARROW_FLAT:
        return arguments[2];
    case NARROW_RECEIVE:
        return waits_for_all(arguments[3]) ? arguments[2] : 0;
    case NARROW_VECTOR:
        return sum_narrow_vector(tid, arguments[1], arguments[2]);
    case NARROW_MESSAGE:
        return sum_narrow_message(tid, arguments[1]);
    case NARROW_MESSAGE_IN:
        return waits_for_all(arguments[2]) ? sum_narrow_message(tid, arguments[1]) : 0;
    }
    return 0;
}

static enum cut judge_narrow(pid_t tid, const struct user_regs_struct *registers)
{
    uint32_t words[sizeof *registers / sizeof(uint32_t)];
    memcpy(words, registers, sizeof words);
    const struct narrow_call call = read_narrow_call(tid, words);
    bool is_short = call.result > 0 && (uint64_t)call.result < narrow_bytes(tid, &call);
    return is_short ? CUT_FOR_GOOD : CUT_NONE;
}

/* ---- the interface ---- */

enum cut rest_find(struct rest *rest)
{
    if (rest->phase != REST_NEW) {
        return CUT_MENDABLE;
    }
    size_t len = get_registers(rest->tid, &rest->registers);
    if (len != sizeof rest->registers) {
        return len != 0 ? judge_narrow(rest->tid, &rest->registers) : CUT_NONE;
    }
    /* The kernel itself repeats a call that has moved nothing. */
    if ((int64_t)RESULT(rest->registers) <= 0 || !read_call(rest)) {
        return CUT_NONE;
    }
    rest->done_bytes = RESULT(rest->registers);
    return judge_call(rest);
}

/* Returns false if the piece has met an error or the end of the stream. */
static bool take_result(struct rest *rest)
{
    struct user_regs_struct registers = {0};
    (void)get_registers(rest->tid, &registers);
    int64_t result = (int64_t)RESULT(registers);
    rest->done_bytes += (uint64_t)MAX(result, 0);
    return result > 0 || result == -RESTART_ERRNO || result == -EINTR;
}

bool rest_step(struct rest *rest, const siginfo_t *stop, bool ends_call)
{
    if (stop->si_code == EXEC_STOP) {
        return false; /* Another thread has taken over the id, and these are not its registers. */
    }
    if (rest->phase == REST_ENTERING && stop->si_code == SYSCALL_STOP) {
        rest->phase = REST_CALLING;
        (void)ptrace(PTRACE_SYSCALL, rest->tid, NULL, NULL);
        return true;
    }
    bool goes_on = (rest->phase != REST_CALLING || take_result(rest)) && !ends_call;
    const struct piece piece = find_piece(rest);
    struct user_regs_struct registers = rest->registers;
    if (!goes_on || piece.len == 0) {
        RESULT(registers) = rest->done_bytes;
        set_registers(rest->tid, registers);
        return false;
    }
    const struct rest_call next = call_for(&rest->call, piece);
    prepare_call(&registers, &next);
    set_registers(rest->tid, registers);
    rest->phase = REST_ENTERING;
    (void)ptrace(PTRACE_SYSCALL, rest->tid, NULL, (long)rest_signal_of(stop));
    return true;
}

#else

enum cut rest_find(struct rest *rest)
{
    (void)rest;
    return CUT_FOR_GOOD;
}

bool rest_step(struct rest *rest, const siginfo_t *stop, bool ends_call)
{
    (void)rest, (void)stop, (void)ends_call;
    return false;
}

#endif
