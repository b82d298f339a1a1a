/* Loads the plugin with dlopen: host PLUGIN URL. Prints a line for each step. */
#include "metrics.h"

#include <dlfcn.h>
#include <stdio.h>
#include <time.h>

#define FUNCTION(name) ((__typeof__(&name))dlsym(plugin, #name))

int main(int argc, char** argv)
{
    void* const plugin = argc == 3 ? dlopen(argv[1], RTLD_NOW | RTLD_GLOBAL) : NULL;
    if (!plugin) {
        fprintf(stderr, "%s\n", dlerror());
        return 1;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (FUNCTION(metrics_open)("ftp://127.0.0.1", "unused", 1))
        return 1;
    struct metrics* const unused = FUNCTION(metrics_open)(argv[2], "unused", 1);
    FUNCTION(metrics_put)(unused, "x", 1);
    FUNCTION(metrics_close)(unused);

    struct metrics* const m = FUNCTION(metrics_open)(argv[2], "metrics", 3);
    for (int i = 1; i <= 1000; ++i) {
        char text[16];
        FUNCTION(metrics_put)(m, text, (size_t)snprintf(text, sizeof text, "%d;", i));
    }
    printf("pending %zu\n", FUNCTION(metrics_pending)(m));
    while (FUNCTION(metrics_pending)(m) != 0) nanosleep(&(struct timespec){0, 10000000}, NULL);
    FUNCTION(metrics_close)(m);
    printf("unloaded %d\n", dlclose(plugin));
    return 0;
}
