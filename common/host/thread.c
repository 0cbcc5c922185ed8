/* SPDX-License-Identifier: Apache-2.0
 *
 * A thread inherits its signal mask. If it blocked the signals itself, one could arrive before that.
 */
#include "common/host/thread.h"

#include <signal.h>

int thread_start(void *(*run)(void *arg), void *arg, pthread_t *out_thread)
{
    pthread_t detached;
    sigset_t all;
    sigset_t before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(out_thread != NULL ? out_thread : &detached, NULL, run, arg);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0 && out_thread == NULL) {
        (void)pthread_detach(detached);
    }
    return error;
}
