// Rust's standard library imports `ProcessPrng` from this DLL, which Wine 8.0 lacks.

#include <windows.h>

#include <ntsecapi.h>

// `RtlGenRandom` is the header's name for `SystemFunction036` of advapi32.dll.
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T length) {
    return RtlGenRandom(data, (ULONG)length);
}
