/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs libmicrohttpd on the replica's event loop, and routes requests to the handlers of answer.h.
 *
 * Concurrent requests for /status, /tree, /histories or /hosts can get 503, so that reads and writes do not wait
 * (SLOW_PAGES_NS). The status page then asks again, and a script should too.
 */
#include "server/http/http.h"

#include <microhttpd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/limits.h"
#include "common/host/parse.h"
#include "server/http/answer.h"
#include "server/http/rollout_survey.h"
#include "server/http/time_series.h"

#define CONNECTIONS_HTTP_MAX 64u
/* extra slots for evicted connections that the library has not closed yet */
#define CONNECTIONS_EVICTED 64u
#define CONNECTION_SECONDS  10u /* idle timeout */
#define CONNECTION_BYTES    32768u
/* MHD_run blocks the replica. Once slow pages have taken this long in one run, further ones are refused for the rest of
 * the run. So the first slow page of a run is always answered, even on an overloaded machine. */
#define SLOW_PAGES_NS UINT64_C(10000000)

struct http_client {
    int fd;             /* -1: unused, or evicted */
    uint64_t active_ns; /* time of the connect or the last request */
};

struct http {
    struct replica *replica;
    struct MHD_Daemon *daemon;
    uv_poll_t poll;
    uint64_t slow_ns;    /* time that slow pages have taken in the library's current run */
    uv_timer_t timer;    /* the library's next deadline */
    uv_timer_t recorder; /* fires every TIME_SERIES_STEP_MS */
    struct time_series series;
    uv_timer_t surveyor;
    struct rollout_survey survey;
    size_t client_count;
    struct http_client clients[CONNECTIONS_HTTP_MAX + CONNECTIONS_EVICTED];
    struct http_names names;
    char memory[HTTP_NAMES_MAX][ADDRESS_BYTES_MAX + 1];
};

/* ---- the Host header ---- */

bool http_host_is_known(const struct http_names *names, const char *host)
{
    char name[ADDRESS_BYTES_MAX + 1];
    unsigned char address[sizeof(struct in6_addr)];
    uint16_t port = 0;

    if (parse_address(host, /* default_port */ 80, name, sizeof(name), &port) != ERR_OK) {
        return false;
    }
    if (strcasecmp(name, "localhost") == 0 || uv_inet_pton(AF_INET, name, address) == 0 ||
        uv_inet_pton(AF_INET6, name, address) == 0) {
        return true;
    }
    for (size_t i = 0; i < HTTP_NAMES_MAX; i++) {
        if (names->name[i] != NULL && strcasecmp(names->name[i], name) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- connections ---- */

/* The library calls this when a connection opens or closes. *context points to the connection's slot. */
static void on_connection(void *arg, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode what)
{
    struct http *http = arg;
    struct http_client *client = http->clients;

    if (what == MHD_CONNECTION_NOTIFY_CLOSED) {
        client = *context;
        http->client_count -= client->fd >= 0 ? 1 : 0;
        *client = (struct http_client){.fd = -1};
        return;
    }
    while (client->active_ns != 0) { /* The library's connection limit guarantees a free slot. */
        client++;
    }
    *client = (struct http_client){
        .fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
        .active_ns = uv_hrtime(),
    };
    http->client_count++;
    *context = client;
}

/* Evicts the connection that has been idle longest, so that idle connections cannot lock others out. */
static void evict_oldest(struct http *http)
{
    struct http_client *oldest = NULL;

    for (size_t i = 0; i < sizeof(http->clients) / sizeof(http->clients[0]); i++) {
        struct http_client *client = &http->clients[i];
        if (client->fd >= 0 && (oldest == NULL || client->active_ns < oldest->active_ns)) {
            oldest = client;
        }
    }
    if (oldest != NULL) {
        (void)shutdown(oldest->fd, SHUT_RDWR);
        oldest->fd = -1;
        http->client_count--;
    }
}

/* ---- pages ---- */

struct page {
    const char *path;
    bool has_subpaths; /* the page also handles subpaths */
    bool is_slow;      /* takes a millisecond or more to build */
    answer_fn *answer;
};

static const struct page pages[] = {
    {"/", false, false, answer_page},
    {"/health", false, false, answer_health},
    {"/ready", false, false, answer_ready},
    {"/metrics", false, false, answer_metrics},
    {"/status", false, true, answer_status},
    {"/tree", false, true, answer_tree},
    {"/page.js", false, false, answer_script},
    {"/commands", true, false, answer_commands},
    {"/histories", false, true, answer_histories},
    {"/hosts", false, true, answer_hosts},
};

static const char *argument(const struct question *question, const char *name)
{
    return MHD_lookup_connection_value(question->connection, MHD_GET_ARGUMENT_KIND, name);
}

/* Returns the part of `path` after the name of the page, or NULL if the path belongs to another page. */
static const char *rest_of(const struct page *page, const char *path)
{
    size_t len = strlen(page->path);

    if (strncmp(path, page->path, len) != 0) {
        return NULL;
    }
    return path[len] == '\0' || (page->has_subpaths && path[len] == '/') ? path + len : NULL;
}

/* Probes and monitors use host names that the replica cannot know, such as that of a Kubernetes Service. */
static bool has_any_host(const char *path)
{
    static const char *const paths[] = {
        "/health", "/ready", "/metrics", "/commands/ruok", "/commands/monitor", "/commands/mntr"};

    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        if (strcmp(path, paths[i]) == 0) {
            return true;
        }
    }
    return false;
}

static enum err refuse(struct answer *answer, unsigned status, const char *why)
{
    answer->status = status;
    answer->type = "text/plain; charset=utf-8";
    buffer_clear(&answer->body);
    buffer_printf(&answer->body, "%s\n", why);
    return ERR_OK;
}

static enum err answer_slow_page(struct http *http, const struct page *page,
                                 struct question *question, struct answer *answer)
{
    if (http->slow_ns > SLOW_PAGES_NS) {
        return refuse(answer, MHD_HTTP_SERVICE_UNAVAILABLE, "busy: try again");
    }
    uint64_t begin_ns = uv_hrtime();
    enum err err = page->answer(question, answer);
    http->slow_ns += uv_hrtime() - begin_ns;
    return err;
}

static enum err find_answer(struct http *http, struct question *question, const char *method,
                            const char *path, struct answer *answer)
{
    const char *host = MHD_lookup_connection_value(question->connection, MHD_HEADER_KIND, "Host");

    if (host != NULL && !has_any_host(path) && !http_host_is_known(&http->names, host)) {
        return refuse(answer, MHD_HTTP_MISDIRECTED_REQUEST,
                      "unknown host name: use an IP address, or set `http = NAME:PORT`");
    }
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        return refuse(answer, MHD_HTTP_METHOD_NOT_ALLOWED,
                      "only GET is allowed: this port is read-only");
    }
    for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++) {
        question->rest = rest_of(&pages[i], path);
        if (question->rest != NULL) {
            bool is_slow = pages[i].is_slow ||
                           (pages[i].answer == answer_commands && commands_is_slow(question));
            return is_slow ? answer_slow_page(http, &pages[i], question, answer)
                           : pages[i].answer(question, answer);
        }
    }
    return refuse(answer, MHD_HTTP_NOT_FOUND,
                  "no such page: try /, /health, /ready, /metrics, /status, /tree, /histories, "
                  "/hosts or /commands");
}

static enum MHD_Result send_answer(struct MHD_Connection *connection, struct answer *answer)
{
    static const char *const headers[][2] = {
        {"Cache-Control", "no-store"},
        {"X-Content-Type-Options", "nosniff"},
        {"Content-Security-Policy", "default-src 'none'; connect-src 'self'; script-src 'self'; "
                                    "style-src 'unsafe-inline'; frame-ancestors 'none'; "
                                    "base-uri 'none'; form-action 'none'"},
    };
    struct MHD_Response *response =
        MHD_create_response_from_buffer(answer->body.len, answer->body.data, MHD_RESPMEM_MUST_FREE);
    enum MHD_Result result = MHD_NO;

    if (response == NULL) {
        buffer_done(&answer->body);
        return MHD_NO;
    }
    (void)MHD_add_response_header(response, "Content-Type", answer->type);
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        (void)MHD_add_response_header(response, headers[i][0], headers[i][1]);
    }
    result = MHD_queue_response(connection, answer->status, response);
    MHD_destroy_response(response);
    return result;
}

static bool is_local(struct MHD_Connection *connection)
{
    const struct sockaddr *address =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    char host[INET6_ADDRSTRLEN];

    return uv_ip_name(address, host, sizeof(host)) == 0 && parse_is_loopback(host);
}

/* The library calls this once for the headers, and again when the request is complete. */
/* NOLINTNEXTLINE(readability-function-size): libmicrohttpd wants these parameters */
static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *body,
                                  size_t *body_len, void **request_state)
{
    struct http *http = arg;
    struct question question = {.replica = http->replica,
                                .series = &http->series,
                                .survey = &http->survey,
                                .is_local = is_local(connection),
                                .argument = argument,
                                .connection = connection};
    struct answer answer = {.status = MHD_HTTP_OK, .type = "text/plain; charset=utf-8"};

    (void)version;
    (void)body;
    if (*request_state == NULL) {
        struct http_client *client =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
        client->active_ns = uv_hrtime();
        *request_state = http;
        return MHD_YES;
    }
    if (*body_len != 0) {
        *body_len = 0; /* discard the body */
        return MHD_YES;
    }
    if (find_answer(http, &question, method, path, &answer) != ERR_OK) {
        buffer_done(&answer.body);
        return MHD_NO; /* There is no answer, so close the connection. */
    }
    return send_answer(connection, &answer);
}

/* ---- the loop ---- */

static void on_timer(uv_timer_t *timer);

static void run(struct http *http)
{
    MHD_UNSIGNED_LONG_LONG ms = 0;

    http->slow_ns = 0;
    (void)MHD_run(http->daemon);
    if (MHD_get_timeout(http->daemon, &ms) == MHD_YES) {
        /* With a timeout of 0, libuv would call this repeatedly and starve everything else. */
        uv_timer_start(&http->timer, on_timer, ms != 0 ? ms : 1, 0);
    } else {
        uv_timer_stop(&http->timer);
    }
}

static void on_timer(uv_timer_t *timer)
{
    run(timer->data);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    run(poll->data);
}

static void on_recorder(uv_timer_t *timer)
{
    struct http *http = timer->data;

    time_series_take(&http->series, http->replica);
}

static void on_surveyor(uv_timer_t *timer)
{
    struct http *http = timer->data;
    uint64_t pause_ms = rollout_survey_step(&http->survey, http->replica);

    uv_update_time(timer->loop);
    (void)uv_timer_start(timer, on_surveyor, pause_ms, 0);
}

void http_accept(void *arg, int fd)
{
    struct http *http = arg;
    struct sockaddr_storage address;
    socklen_t len = sizeof(address);

    if (getpeername(fd, (struct sockaddr *)&address, &len) != 0) {
        (void)close(fd);
        return;
    }
    if (http->client_count >= CONNECTIONS_HTTP_MAX) {
        evict_oldest(http);
    }
    /* The library closes the descriptor, also on failure. */
    (void)MHD_add_connection(http->daemon, fd, (struct sockaddr *)&address, len);
    /* Start the timer instead of running the library now. A single run then serves all connections that this iteration
     * accepts. Runs should be few, because each run can take SLOW_PAGES_NS. */
    uv_timer_start(&http->timer, on_timer, 1, 0);
}

/* ---- lifecycle ---- */

struct http *http_new(uv_loop_t *loop, struct replica *replica, const struct http_names *names)
{
    struct http *http = xcalloc(1, sizeof(*http));
    const union MHD_DaemonInfo *info = NULL;

    http->replica = replica;
    for (size_t i = 0; i < sizeof(http->clients) / sizeof(http->clients[0]); i++) {
        http->clients[i].fd = -1;
    }
    for (size_t i = 0; i < HTTP_NAMES_MAX; i++) {
        if (names->name[i] != NULL) {
            (void)snprintf(http->memory[i], sizeof(http->memory[i]), "%s", names->name[i]);
            http->names.name[i] = http->memory[i];
        }
    }
    http->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, NULL, NULL, on_request, http,
        MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_HTTP_MAX + CONNECTIONS_EVICTED,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, http, MHD_OPTION_CONNECTION_TIMEOUT,
        CONNECTION_SECONDS, MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES,
        MHD_OPTION_END);
    info =
        http->daemon != NULL ? MHD_get_daemon_info(http->daemon, MHD_DAEMON_INFO_EPOLL_FD) : NULL;
    if (info == NULL || uv_poll_init(loop, &http->poll, info->epoll_fd) != 0) {
        if (http->daemon != NULL) {
            MHD_stop_daemon(http->daemon);
        }
        free(http);
        return NULL;
    }
    (void)uv_timer_init(loop, &http->timer);
    (void)uv_timer_init(loop, &http->recorder);
    (void)uv_timer_init(loop, &http->surveyor);
    http->surveyor.data = http;
    http->poll.data = http;
    http->timer.data = http;
    http->recorder.data = http;
    (void)uv_poll_start(&http->poll, UV_READABLE, on_ready);
    (void)uv_timer_start(&http->recorder, on_recorder, TIME_SERIES_STEP_MS, TIME_SERIES_STEP_MS);
    (void)uv_timer_start(&http->surveyor, on_surveyor, 0, 0);
    return http;
}

void http_close(struct http *http)
{
    if (http != NULL) {
        uv_close((uv_handle_t *)&http->poll, NULL);
        uv_close((uv_handle_t *)&http->timer, NULL);
        uv_close((uv_handle_t *)&http->recorder, NULL);
        uv_close((uv_handle_t *)&http->surveyor, NULL);
        rollout_survey_done(&http->survey);
        MHD_stop_daemon(http->daemon);
    }
}

void http_free(struct http *http)
{
    free(http);
}
