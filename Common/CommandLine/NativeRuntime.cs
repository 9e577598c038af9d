using System.Globalization;
using System.Runtime.CompilerServices;
using Chorus.Common.Log;

namespace Chorus.Common.Hosting;

/// <summary>Gives a native program the limits that the portable runtime sets by itself.</summary>
internal static class NativeRuntime
{
    private static ulong? _inheritedOpenFilesMax;

    /// <summary>The first call of a program: sizes of buffers and quotas are derived from these limits once.</summary>
    public static void Prepare()
    {
        if (RuntimeFeature.IsDynamicCodeCompiled)
            return;
        if (OperatingSystem.IsLinux())
            _inheritedOpenFilesMax = LibC.OpenFilesMax;
        LibC.RaiseOpenFilesMax();
        _ = TryLimitHeap("GCHeapHardLimit") || TryLimitHeap("GCHeapHardLimitPercent");
    }

    /// <summary>
    /// Starts another program with the limit of open files that this one was given: select(2) fails above 1,024. The
    /// portable runtime raises the limit before it can be read.
    /// </summary>
    public static T WithInheritedLimits<T>(Func<T> start)
    {
        if (_inheritedOpenFilesMax is not { } inherited)
            return start();
        LibC.SetOpenFilesMax(inherited);
        try
        {
            return start();
        }
        finally
        {
            LibC.RaiseOpenFilesMax();
        }
    }

    // The native runtime silently ignores a value with 0x, and the prefix COMPlus_.
    private static bool TryLimitHeap(string setting)
    {
        string? text = Environment.GetEnvironmentVariable($"DOTNET_{setting}")
            ?? Environment.GetEnvironmentVariable($"COMPlus_{setting}");
        ReadOnlySpan<char> digits = text.AsSpan().Trim();
        if (digits.StartsWith("0x", StringComparison.OrdinalIgnoreCase))
            digits = digits[2..];
        if (!ulong.TryParse(digits, NumberStyles.AllowHexSpecifier, null, out ulong limit) || limit == 0)
            return false;
        try
        {
            AppContext.SetData(setting, limit);
            GC.RefreshMemoryLimit();
        }
        catch (InvalidOperationException)
        {
            Console.Error.WriteLine($"error: DOTNET_{setting} is too low. Raise it; the value is hexadecimal.");
            Environment.Exit(ExitCodes.Usage);
        }
        return true;
    }
}
