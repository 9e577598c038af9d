using System.Globalization;

namespace Chorus.SystemTest;

/// <summary>The settings of a soak. scripts/system-test gives their defaults, and a later one wins.</summary>
internal sealed class Soak(string[] settings)
{
    public string Name => this["soak"];

    public bool ChangesMembers => Name == "membership";

    public bool HasPartitions => Name == "partition";

    /// <summary>Whether a client may see an error. After a kill it cannot always know what became of a write.</summary>
    public bool AllowsErrors => !ChangesMembers && !HasPartitions;

    /// <summary>Whether a stream of large messages runs beside the load on keys.</summary>
    public bool HasStream => Name == "kill" && this["program"] == "Kvstore";

    /// <summary>Servers run as a user starts them, unless new members are to need a snapshot.</summary>
    public string[] ServerFlags => ChangesMembers ? ["-snapshot", "1M", "-keep", "1M", "-keepfor", "2"] : [];

    public string this[string name] =>
        settings.Last(setting => setting.StartsWith($"{name}=", StringComparison.Ordinal))[(name.Length + 1)..];

    public int Number(string name) => int.Parse(this[name], CultureInfo.InvariantCulture);
}
