/* SPDX-License-Identifier: Apache-2.0
 *
 * The `main` of test programs. It is alone in this file, so the linker takes it only for a program that has none.
 */
#include "tests/lib/test.h"

int main(void)
{
    return test_run_all(NULL, NULL);
}
