using Chorus.Common.Hosting;

namespace Chorus.Logger;

/// <summary>One keyring that the command line names.</summary>
/// <param name="Folder">Where it is.</param>
/// <param name="KeyName">The Logger's own key in it.</param>
internal sealed record KeyringChoice(string Folder, string KeyName)
{
    /// <summary>Reads <c>-keyring</c> and <c>-as</c>, which only a Logger takes as lists.</summary>
    /// <returns>No keyring, one for all clusters, or one for each.</returns>
    /// <exception cref="ChorusException">A list has an empty item, or the wrong length.</exception>
    public static KeyringChoice[] Parse(string? keyring, string? keyName, IReadOnlyList<string> ids)
    {
        if (keyring is null)
            return [];
        // The name of a folder may have a comma, too.
        if (ids.Count == 1 || !keyring.Contains(',') || Directory.Exists(keyring))
            return [new(keyring, string.IsNullOrEmpty(keyName) ? ids[0] : keyName)];
        string[] folders = Split("-keyring", keyring, ids.Count);
        IReadOnlyList<string> names = string.IsNullOrEmpty(keyName) ? ids : Split("-as", keyName, ids.Count);
        return [.. folders.Select((folder, i) => new KeyringChoice(folder, names[names.Count == 1 ? 0 : i]))];
    }

    /// <summary>The items of a list that has one for all clusters, or one for each.</summary>
    public static string[] Split(string flag, string list, int clusters)
    {
        string[] items = list.Split(',', StringSplitOptions.TrimEntries);
        // A variable that a script has forgotten to set must not turn encryption off.
        FlagChecks.Require(
            !items.Contains(""), $"{flag}: '{list}' has an empty item",
            "Give each cluster a value. Record a cluster without encryption with another Logger");
        if (items.Length > 1)
            LoggerCommand.CheckCount(flag, items.Length, clusters);
        return items;
    }
}
