using System.Globalization;
using System.Text.RegularExpressions;

namespace Chorus.Common.Protocol;

/// <summary>
/// Kafka allows any text as the id of a group, but here it also names consumers. So other characters are escaped as in
/// XML's names: the group "a b" is the consumer "a_x0020_b". The rest of the store knows only that name.
/// </summary>
internal static partial class KafkaGroupNames
{
    /// <summary>The name for an id. Different ids have different names. It is invalid if it is too long.</summary>
    public static string NameOf(string id) =>
        id.Length > TopicLimits.NameLengthMax ? id : Special().Replace(id, match => $"_x{(int)match.Value[0]:X4}_");

    /// <summary>The reverse of <see cref="NameOf"/>. Any other name stays as it is.</summary>
    public static string IdOf(string name)
    {
        string id = Escape().Replace(
            name, match => $"{(char)int.Parse(match.ValueSpan[2..6], NumberStyles.HexNumber, null)}");
        return NameOf(id) == name ? id : name;
    }

    [GeneratedRegex("^[-./]|[^-a-zA-Z0-9._:/{}]|_(?=x[0-9A-F]{4})")]
    private static partial Regex Special();

    [GeneratedRegex("_x[0-9A-F]{4}_")]
    private static partial Regex Escape();
}
