// Debian 13 has new versions of fmod and fmodf, which Debian 12 lacks. scripts/package.sh links the report engine with these
// wrappers, which call the older versions, so that a package from either Debian release runs on both.

#ifdef __aarch64__
#define FIRST_VERSION "GLIBC_2.17"
#else
#define FIRST_VERSION "GLIBC_2.2.5"
#endif

double old_fmod(double, double);
float old_fmodf(float, float);
__asm__(".symver old_fmod, fmod@" FIRST_VERSION);
__asm__(".symver old_fmodf, fmodf@" FIRST_VERSION);

double __wrap_fmod(double x, double y) { return old_fmod(x, y); }
float __wrap_fmodf(float x, float y) { return old_fmodf(x, y); }
