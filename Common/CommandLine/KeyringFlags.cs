using System.CommandLine;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>The flags that choose keys. Every program has them, with each of its commands.</summary>
internal sealed class KeyringFlags
{
    private readonly FlagOption<string?> _folder = Flag.Path(
        "keyring", "FOLDER", "encrypt all connections, and authenticate with the CURVE keys in this folder");
    private readonly FlagOption<string?> _name = Flag.Text(
        "as", "NAME", "name of the CURVE key to use (default: the -id, or 'client')");

    private KeyringFlags()
    {
    }

    /// <summary>Adds them to the flags of a program.</summary>
    public static KeyringFlags AddTo(RootCommand root)
    {
        var flags = new KeyringFlags();
        flags._folder.Recursive = flags._name.Recursive = true;
        root.Options.Add(flags._folder);
        root.Options.Add(flags._name);
        return flags;
    }

    /// <summary>Has the process use what they say.</summary>
    public void Apply(ParseResult parsed)
    {
        // An unset variable of the shell must not choose the operator's key.
        if (parsed.GetResult(_name) is { Implicit: false } && parsed.GetValue(_name) is null or "")
            throw ChorusException.Usage("-as is empty", "Name a CURVE key, or leave the flag out");
        if (parsed.GetValue(_folder) is { } folder)
            Keyring.Choose(folder, parsed.GetValue(_name));
        else if (parsed.GetResult(_name) is { Implicit: false })
            throw ChorusException.Usage("-as needs -keyring",
                "Pass the folder with the CURVE keys as -keyring");
    }
}
