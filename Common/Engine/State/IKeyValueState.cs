namespace Chorus.Common.State;

/// <summary>A state machine whose commands may be <see cref="Protocol.KvCommand"/>s, so that their keys are known.
/// </summary>
internal interface IKeyValueState
{
    /// <summary>Whether they are; a wrapper asks the state machine that it wraps.</summary>
    bool IsKeyValue => true;
}
