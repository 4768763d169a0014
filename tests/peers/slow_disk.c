// For LD_PRELOAD: each fdatasync takes four seconds while the working directory has a file named "slow-disk", and none otherwise.
#include <unistd.h>

int fdatasync(int file) {
    (void)file;
    for (int tenths = 0; tenths < 40 && access("slow-disk", F_OK) == 0; tenths++) usleep(100000);
    return 0;
}
