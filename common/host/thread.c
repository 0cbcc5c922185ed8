/* SPDX-License-Identifier: Apache-2.0
 *
 * A thread inherits its signal mask. If it blocked the signals itself, one could arrive before that.
 */
#include "common/host/thread.h"

#include <signal.h>

int thread_start(void *(*run)(void *arg), void *arg, pthread_t *out_thread)
{
    pthread_t detached;
    sigset_t blocked;
    sigset_t before;

    (void)sigfillset(&blocked);
    /* A crash with its signal blocked would skip the handler with which a sanitizer prints the stack. */
    (void)sigdelset(&blocked, SIGSEGV);
    (void)sigdelset(&blocked, SIGBUS);
    (void)sigdelset(&blocked, SIGFPE);
    (void)sigdelset(&blocked, SIGILL);
    (void)pthread_sigmask(SIG_SETMASK, &blocked, &before);
    int error = pthread_create(out_thread != NULL ? out_thread : &detached, NULL, run, arg);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0 && out_thread == NULL) {
        (void)pthread_detach(detached);
    }
    return error;
}
