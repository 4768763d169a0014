// For LD_PRELOAD. While the working directory has a file "slow-disk", each fdatasync takes four seconds, and with "slower-disk"
// a minute. Otherwise it returns at once.
#include <unistd.h>

int fdatasync(int file) {
    (void)file;
    for (int tenths = 0; tenths < 40 && access("slow-disk", F_OK) == 0; tenths++) usleep(100000);
    for (int tenths = 0; tenths < 600 && access("slower-disk", F_OK) == 0; tenths++) usleep(100000);
    return 0;
}
