using System.Collections.Immutable;
using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Configuration;

namespace Chorus.Common.Client;

/// <summary>
/// Reads an options record from a section of configuration. Stricter than the usual binder, which passes over names
/// that it does not know; and without its package.
/// </summary>
internal static class SettingsReader
{
    /// <summary>Sets what the section names.</summary>
    /// <typeparam name="T">Its properties are text, numbers, times, words of an enumeration, or lists of
    /// text.</typeparam>
    /// <param name="section">The section.</param>
    /// <param name="options">With the defaults; changed in place, so a copy that nobody else has.</param>
    /// <param name="others">The settings that the caller reads itself.</param>
    /// <returns>The options.</returns>
    /// <exception cref="FormatException">A setting is unknown or its value is invalid.</exception>
    internal static T Read<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicProperties)] T>(
        IConfiguration section, T options, params string[] others)
        where T : class
    {
        ImmutableSortedDictionary<string, PropertyInfo> known = typeof(T)
            .GetProperties(BindingFlags.Public | BindingFlags.Instance)
            .Where(property => property.CanWrite && IsReadable(property.PropertyType))
            .ToImmutableSortedDictionary(
                property => property.Name, property => property, StringComparer.OrdinalIgnoreCase);
        foreach (IConfigurationSection setting in section.GetChildren())
        {
            if (others.Contains(setting.Key, StringComparer.OrdinalIgnoreCase))
                continue;
            if (!known.TryGetValue(setting.Key, out PropertyInfo? property))
            {
                string valid = string.Join(", ", known.Keys.Concat(others));
                throw new FormatException($"{setting.Path}: there is no such setting. Valid settings: {valid}");
            }
            property.SetValue(options, property.PropertyType == typeof(IReadOnlyList<string>)
                ? ListOf(section, setting)
                : ValueOf(setting, property.PropertyType));
        }
        return options;
    }

    private static bool IsReadable(Type type) =>
        type == typeof(IReadOnlyList<string>) || type.IsEnum || type == typeof(TimeSpan)
        || type == typeof(string) || type == typeof(int) || type == typeof(bool);

    // A list is an array or one string. Configuration keeps both if its sources use different forms.
    private static string[] ListOf(IConfiguration section, IConfigurationSection setting)
    {
        IConfigurationSection[] items = [.. setting.GetChildren().Where(item => item.Value is not null)];
        if (string.IsNullOrEmpty(setting.Value))
            return [.. items.Select(item => item.Value!)];
        if (items.Length == 0)
            return [setting.Value];
        IConfigurationProvider[] sources = [.. RootOf(section)?.Providers ?? []];
        int SourceOf(IConfigurationSection one) =>
            Array.FindLastIndex(sources, source => source.TryGet(one.Path, out _));
        int last = SourceOf(setting);
        // If neither form is known to be later, the array wins.
        string[] later = [.. items.Where(item => SourceOf(item) >= last).Select(item => item.Value!)];
        return later.Length > 0 ? later : [setting.Value];
    }

    // No public member leads from a section to its sources.
    private static IConfigurationRoot? RootOf(IConfiguration section)
    {
        // By a constant name, so that the trimmer keeps the fields.
        var type = Type.GetType(
            "Microsoft.Extensions.Configuration.ConfigurationSection, Microsoft.Extensions.Configuration");
        return type?.IsInstanceOfType(section) is true
            ? type.GetFields(BindingFlags.NonPublic | BindingFlags.Instance)
                .Select(field => field.GetValue(section)).OfType<IConfigurationRoot>().FirstOrDefault()
            : section as IConfigurationRoot;
    }

    private static object ValueOf(IConfigurationSection setting, Type type)
    {
        if (type == typeof(TimeSpan) && TimeText.Duration(setting.Value ?? "") is { } duration)
            return duration;
        TypeConverter converter = type.IsEnum ? new EnumConverter(type)
            : type == typeof(TimeSpan) ? new TimeSpanConverter()
            : type == typeof(bool) ? new BooleanConverter()
            : type == typeof(int) ? new Int32Converter()
            : new StringConverter();
        try
        {
            return converter.ConvertFromInvariantString(setting.Value ?? "")!;
        }
        catch (Exception error) when (error is FormatException or ArgumentException or NotSupportedException)
        {
            string example = type.IsEnum ? string.Join(", ", Enum.GetNames(type))
                : type == typeof(TimeSpan) ? "a duration, such as 5s or 00:00:05"
                : type == typeof(bool) ? "true or false"
                : "a number";
            throw new FormatException($"{setting.Path}: '{setting.Value}' is not valid. Write {example}", error);
        }
    }
}
