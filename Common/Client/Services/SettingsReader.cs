using System.Collections.Immutable;
using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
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
    /// <returns>The options.</returns>
    /// <exception cref="FormatException">A setting is unknown or its value is invalid.</exception>
    internal static T Read<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicProperties)] T>(
        IConfiguration section, T options)
        where T : class
    {
        ImmutableSortedDictionary<string, PropertyInfo> known = typeof(T)
            .GetProperties(BindingFlags.Public | BindingFlags.Instance)
            .Where(property => property.CanWrite && IsReadable(property.PropertyType))
            .ToImmutableSortedDictionary(
                property => property.Name, property => property, StringComparer.OrdinalIgnoreCase);
        foreach (IConfigurationSection setting in section.GetChildren())
        {
            if (!known.TryGetValue(setting.Key, out PropertyInfo? property))
            {
                throw new FormatException(
                    $"{setting.Path}: there is no such setting. Valid settings: {string.Join(", ", known.Keys)}");
            }
            property.SetValue(options, ValueOf(setting, property.PropertyType));
        }
        return options;
    }

    private static bool IsReadable(Type type) =>
        type == typeof(IReadOnlyList<string>) || type.IsEnum || type == typeof(TimeSpan)
        || type == typeof(string) || type == typeof(int) || type == typeof(bool);

    private static object ValueOf(IConfigurationSection setting, Type type)
    {
        if (type == typeof(IReadOnlyList<string>))
        {
            string[] list = [.. setting.GetChildren().Select(one => one.Value).OfType<string>()];
            return list.Length > 0 || setting.Value is null ? list : [setting.Value];
        }
        try
        {
            return TypeDescriptor.GetConverter(type).ConvertFromInvariantString(setting.Value ?? "")!;
        }
        catch (Exception error) when (error is FormatException or ArgumentException or NotSupportedException)
        {
            string example = type.IsEnum ? string.Join(", ", Enum.GetNames(type))
                : type == typeof(TimeSpan) ? "a duration, such as 00:00:05"
                : type == typeof(bool) ? "true or false"
                : "a number";
            throw new FormatException($"{setting.Path}: '{setting.Value}' is not valid. Write {example}", error);
        }
    }
}
