/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes templates. An input has four parts between form feeds: a template, .qvalues, the host's private values, and an
 * earlier result.
 */
#include <string.h>

#include "common/base/check.h"
#include "fs/ctl/template/mask.h"
#include "fs/ctl/template/template.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct buffer take_part(const uint8_t **data, size_t *size)
{
    const uint8_t *end = *size != 0 ? memchr(*data, '\f', *size) : NULL;
    const struct buffer part = {.data = (uint8_t *)(uintptr_t)*data,
                                .len = end != NULL ? (size_t)(end - *data) : *size};

    if (end != NULL) {
        *data = end + 1;
    }
    *size -= part.len + (end != NULL);
    return part;
}

static bool is_equal(const struct buffer *a, const struct buffer *b)
{
    return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

/* No long secret is left, and the cuts of a stream make no difference. */
static void try_mask(const struct omap *secrets, const struct buffer *text)
{
    struct mask mask = {0};
    struct buffer whole = {0};
    struct buffer pieces = {0};

    mask_add(&mask, secrets, text->data, text->len, /* is_end */ true, &whole);
    for (size_t at = 0; at < text->len; at++) {
        mask_add(&mask, secrets, text->data + at, 1, /* is_end */ at + 1 == text->len, &pieces);
    }
    CHECK(is_equal(&whole, &pieces));
    for (const struct omap_entry *secret = omap_seek(secrets, "", 0);
         secret != NULL && whole.len != 0; secret = omap_next(secrets, secret)) {
        CHECK(secret->key_len <= MASK_SHORT_BYTES_MAX ||
              memchr(secret->key, '*', secret->key_len) != NULL ||
              memmem(whole.data, whole.len, secret->key, secret->key_len) == NULL);
    }
    buffer_done(&whole);
    buffer_done(&pieces);
    mask_done(&mask);
}

static enum err try_template(const struct template_file *file, struct values *values,
                             const struct buffer *earlier, struct buffer *problem)
{
    struct buffer result = {0};
    bool has_secret = false;
    enum err checked = template_check(file, values, problem);
    enum err err = template_render(file, values, problem, &result, &has_secret);

    CHECK(checked == ERR_OK || err != ERR_OK);
    if (err == ERR_OK) {
        bool has_name =
            file->text->len != 0 && memmem(file->text->data, file->text->len, "{{", 2) != NULL;
        CHECK(has_name || (is_equal(&result, file->text) && !has_secret));
        CHECK(template_find_secrets(file, values, earlier, &result) == ERR_OK);
        try_mask(values->secrets, &result);
        err = values_check_use(values, "shared", problem);
    }
    buffer_done(&result);
    return err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct buffer text = take_part(&data, &size);
    const struct buffer shared = take_part(&data, &size);
    const struct buffer own = take_part(&data, &size);
    const struct buffer earlier = take_part(&data, &size);
    const struct values_file files[] = {
        {.name = "shared", .bytes = &shared, .origin = VALUES_OF_VERSION},
        {.name = "own", .bytes = &own, .origin = VALUES_OF_HOST, .is_secret = true}};
    struct values values;
    struct buffer problem = {0};
    enum err err = values_init(&values, "web1");

    for (size_t i = 0; err == ERR_OK && i < VALUES_ORIGINS; i++) {
        err = values_add(&values, &files[i], &problem);
    }
    if (err == ERR_OK) {
        err = try_template(&(struct template_file){.name = "t", .text = &text}, &values, &earlier,
                           &problem);
    }
    CHECK(err == ERR_OK ? problem.len == 0 : err == ERR_CONFIG && problem.len != 0);
    values_done(&values);
    buffer_done(&problem);
    return 0;
}
