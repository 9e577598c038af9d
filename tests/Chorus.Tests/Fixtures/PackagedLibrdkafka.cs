using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Chorus.Tests.Fixtures;

/// <summary>
/// Makes Confluent.Kafka use the librdkafka of its package. The package's first build does not load on Debian, and
/// .NET would then take the system's older one wherever librdkafka-dev is installed.
/// </summary>
internal static class PackagedLibrdkafka
{
    private static readonly string[] Builds = ["librdkafka.so", "centos8-librdkafka.so", "alpine-librdkafka.so"];

    [ModuleInitializer]
    internal static void Prefer() =>
        NativeLibrary.SetDllImportResolver(typeof(Confluent.Kafka.Library).Assembly, Resolve);

    private static nint Resolve(string name, Assembly assembly, DllImportSearchPath? searchPath)
    {
        if (name != "librdkafka" || !OperatingSystem.IsLinux())
            return 0;
        string folder = Path.Combine(
            AppContext.BaseDirectory, "runtimes",
            $"linux-{RuntimeInformation.ProcessArchitecture.ToString().ToLowerInvariant()}", "native");
        foreach (string build in Builds)
        {
            if (NativeLibrary.TryLoad(Path.Combine(folder, build), out nint library))
                return library;
        }
        return 0;
    }
}
