using System.Globalization;
using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>Quantities in the sentences of findings.</summary>
internal static class FindingText
{
    /// <summary>A server stops counting keys here, so that its loop is not held up.</summary>
    public const int KeysCountedMax = 100_000;

    /// <summary>Such a count.</summary>
    public static string Keys(long count) =>
        (count >= KeysCountedMax ? "at least " : "") + Plural.Grouped(count, "key");

    public static string Invariant(FormattableString text) => text.ToString(CultureInfo.InvariantCulture);

    /// <summary>In milliseconds or seconds.</summary>
    public static string Duration(double micros) =>
        micros < 999_500 ? Invariant($"{micros / 1e3:0} ms") : Invariant($"{micros / 1e6:0.#} s");

    /// <summary>In binary units.</summary>
    public static string Size(ulong bytes) => bytes switch
    {
        < 1 << 10 => $"{bytes} B",
        < 1 << 20 => Invariant($"{bytes / 1024.0:0.0} KiB"),
        < 1 << 30 => Invariant($"{bytes / 1048576.0:0.0} MiB"),
        _ => Invariant($"{bytes / 1073741824.0:0.0} GiB"),
    };
}
